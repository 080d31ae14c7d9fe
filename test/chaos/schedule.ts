/** A schedule is plain data: an installation, and the faults that hit it. The simulation and real servers play the same one. */

export type Host = "h1" | "h2" | "h3" | "h4" | "h5";
export type Program = "redis" | "agent" | "coordinator";

export type Layout = {
  /** The hosts with a Redis server and an agent. */
  readonly servers: readonly Host[];
  /** The hosts with a coordinator, or with a Sentinel. */
  readonly coordinators: readonly Host[];
  readonly zones: readonly (readonly Host[])[];
};

export const LAYOUTS = {
  three: { servers: ["h1", "h2", "h3"], coordinators: ["h1", "h2", "h3"], zones: [["h1"], ["h2"], ["h3"]] },
  witness: { servers: ["h1", "h2"], coordinators: ["h1", "h2", "h3"], zones: [["h1"], ["h2"], ["h3"]] },
  zones: {
    servers: ["h1", "h2", "h3", "h4", "h5"],
    coordinators: ["h1", "h3", "h5"],
    zones: [["h1", "h2"], ["h3", "h4"], ["h5"]],
  },
} as const satisfies Record<string, Layout>;

/** The operator's settings in every schedule. Sentinel's `down-after-milliseconds` is the same. */
export const SETTINGS = { downAfterMs: 5_000, maxLagMs: 5_000 } as const;

/** How often a server with RDB persistence saves. */
export const SAVE_EVERY_MS = 10_000;

/** `min-replicas-max-lag`, where `min-replicas-to-write` is set. */
export const MIN_REPLICAS_LAG_MS = 2_000;

/** The longest pause of a starved program. */
export const STARVED_PAUSE_MAX_MS = 2_000;

export type Setup = {
  readonly layout: keyof typeof LAYOUTS;
  readonly server: "redis" | "valkey";
  /** `aof-always` and `aof-everysec` name the `appendfsync` policy. */
  readonly persistence: "aof-always" | "aof-everysec" | "rdb" | "none";
  /** `repl-diskless-load`. Only Valkey has `flush-before-load`; Redis 8.8 calls it `flushdb`. */
  readonly disklessLoad: "disabled" | "on-empty-db" | "swapdb" | "flush-before-load";
  /** `repl-diskless-sync-delay`. */
  readonly syncDelayMs: number;
  /** Redis starts with `--replicaof 127.0.0.1 0`. */
  readonly startsFenced: boolean;
  /** Each write adds a key. Otherwise the writes change one key, and the number of keys stays the same. */
  readonly addsKeys: boolean;
  /** The primary at the start. Null: all servers are empty, and the faults begin with the first write. */
  readonly primary: Host | null;
  /** The host of the Raft leader at the start. */
  readonly leader: Host;
  /** Every server has `min-replicas-to-write 1`. */
  readonly needsReplica?: true;
  /** Only with `--wait-replicas`. Without it, the clients confirm with `WAIT 1`. */
  readonly wait?: Wait;
};

/** How the clients confirm their important writes. */
export type Wait = {
  readonly replicas: 1 | 2;
  /** `WAITAOF 1 N` instead of `WAIT N`. */
  readonly isAof: boolean;
  /** The failover policy states this in `wait_replicas` and `wait_aof`. */
  readonly isDeclared: boolean;
};

/** Hosts by their role at the moment of the fault. Replicas and zones are counted in host order, starting after the primary. */
export type Target =
  | "primary"
  | "first replica"
  | "second replica"
  | "third replica"
  | "fourth replica"
  | "first half of the replicas"
  | "second half of the replicas"
  | "replicas"
  | "leader"
  | "primary's zone"
  | "next zone"
  | "last zone"
  | "all but one zone"
  | "all";

export type Action =
  /** SIGKILL, SIGTERM and SIGSTOP. With `isWiped`, Redis returns without its data files. */
  | { readonly kind: "crash"; readonly programs: readonly Program[]; readonly isWiped: boolean }
  | { readonly kind: "stop" | "stall"; readonly programs: readonly Program[] }
  /** As under a CPU quota, the programs run only briefly after each pause. */
  | { readonly kind: "starve"; readonly programs: readonly Program[]; readonly pauseMs: number }
  /** No connection is closed, and what was not synced to disk is lost. */
  | { readonly kind: "powerLoss" }
  /** A paused virtual machine: its programs and its network stop. */
  | { readonly kind: "freeze" }
  /** Drops the packets between the target and `peers`. A flapping link is down and up in turn. */
  | {
      readonly kind: "cut";
      readonly peers: Target;
      readonly direction: "both" | "in" | "out";
      readonly flap: { readonly downMs: number; readonly upMs: number } | null;
    }
  /** The operator requests a switchover to the target. */
  | { readonly kind: "switchover" }
  /** A burst of writes overflows the replicas' buffers and the backlog. */
  | { readonly kind: "fullSync" }
  /** The target's firewall drops all packets from other hosts to the Redis port. */
  | { readonly kind: "block" }
  /** The agent and the coordinator stop or hang `leadMs` before Redis. Then the host has no power for the fault's duration. */
  | { readonly kind: "shutdown" | "slowDeath"; readonly leadMs: number }
  /** All keys but the list of writes are deleted, or expire after `ttlMs`. */
  | { readonly kind: "deleteKeys"; readonly ttlMs: number }
  /** The clients change no data, apart from one write to each new primary. */
  | { readonly kind: "idle" }
  /** `nodes drain`, and at the end `nodes enable`. */
  | { readonly kind: "drain" }
  /** The server is stopped and `nodes remove` runs. At the end an empty, fenced server starts there, and `nodes add` runs. */
  | { readonly kind: "remove" }
  /** `config apply` with another name for the cluster, or with settings that no rule depends on. */
  | { readonly kind: "rename" | "reconfigure" }
  /** The target's firewall responds with a reset to the packets from other hosts, either to the Redis port or to all ports. */
  | { readonly kind: "reject"; readonly ports: "redis" | "all" }
  /** All programs are killed, and the host loses power just after their connections were closed. */
  | { readonly kind: "killPod" }
  /** Redis waits for its disk. On real servers it gets SIGSTOP. */
  | { readonly kind: "diskStall" }
  /** A script that does not write keeps Redis busy. */
  | { readonly kind: "script" }
  /** `CLIENT KILL` for the TCP connections other than replication, and `CONFIG RESETSTAT`. */
  | { readonly kind: "disconnect" | "resetStats" }
  | { readonly kind: Impairment };

/**
 * A host keeps working, but badly. Real servers have only `packetLoss`.
 * - `packetLoss`: 5% of the packets between all hosts are lost.
 * - `latency`: the host's packets take 40 ms longer.
 * - `slowDisk`: the agent needs 1.5 s to save its state, and a snapshot for a replica takes at least 3 s.
 * - `backupFailure`: backups of the server fail.
 */
export const IMPAIRMENTS = ["packetLoss", "latency", "slowDisk", "backupFailure"] as const;
export type Impairment = (typeof IMPAIRMENTS)[number];
export const PACKET_LOSS_PERCENT = 5;

export type Fault = Action & {
  readonly target: Target;
  /** `previous`: the start of the previous fault. An event that does not happen is skipped after a while. */
  readonly after: "previous" | "promotion" | "sync";
  readonly delayMs: number;
  /** A `lasting` fault ends when writes have resumed, or when they should have. A fault that lasts `forever` never heals. */
  readonly durationMs: number | "lasting" | "forever";
  /** Left out by shrinking. Its delay stays, so that the other faults keep their times. */
  readonly isOmitted?: true;
};

export type Schedule = { readonly seed: number; readonly setup: Setup; readonly faults: readonly Fault[] };

export function waitOf({ wait }: Setup): Wait {
  return wait ?? { replicas: 1, isAof: false, isDeclared: false };
}

/** The command that confirms a write, without its timeout. */
export function waitCommand(setup: Setup): string {
  const { replicas, isAof } = waitOf(setup);
  return `${isAof ? "WAITAOF 1" : "WAIT"} ${replicas}`;
}

/** The same clients and faults, without `wait_replicas` in the failover policy. */
export function withSettingOff(schedule: Schedule): Schedule {
  const { setup } = schedule;
  if (setup.wait === undefined) return schedule;
  return { ...schedule, setup: { ...setup, wait: { ...setup.wait, isDeclared: false } } };
}

export function hostsOf({ layout }: Setup): readonly Host[] {
  return LAYOUTS[layout].zones.flat();
}

export function programsOn({ layout }: Setup, host: Host): readonly Program[] {
  const { servers, coordinators }: Layout = LAYOUTS[layout];
  return [
    ...(coordinators.includes(host) ? (["coordinator"] as const) : []),
    ...(servers.includes(host) ? (["agent", "redis"] as const) : []),
  ];
}

/** The zone's name, as its agents report it. */
export function zoneOf({ layout }: Setup, host: Host): string {
  const { zones }: Layout = LAYOUTS[layout];
  return `zone-${zones.findIndex((zone) => zone.includes(host)) + 1}`;
}

/** What shrinking and `--faults` need of a schedule. */
export type Shrinkable = { readonly faults: readonly Pick<Fault, "isOmitted">[] };

/** The numbers of the faults that are played, counted from 1. */
export function faultNumbers({ faults }: Shrinkable): readonly number[] {
  return faults.flatMap(({ isOmitted }, at) => (isOmitted ? [] : [at + 1]));
}

export function withOnly<Whole extends Shrinkable>(schedule: Whole, numbers: readonly number[]): Whole {
  const faults = schedule.faults.map((fault, at) =>
    numbers.includes(at + 1) ? fault : { ...fault, isOmitted: true },
  );
  return { ...schedule, faults };
}
