/* Reads the state of the running worker through the runtime API. */
import { GENERATION_VARIABLE } from "../../../common/model/generation.js";
import type { OwnedServer } from "../file/driver.js";
import type { RuntimeChannel } from "./cli.js";
import { parseStats } from "./stats.js";

export type RunningServer = {
  readonly backend: string;
  readonly name: string;
  /** Resolved IP, or "-". */
  readonly host: string;
  readonly port: number;
  /** In maintenance by configuration or command. */
  readonly isDisabled: boolean;
  /** Drained by a command or an agent check, so it gets no new traffic regardless of its weight. */
  readonly isDraining: boolean;
  /** The server has an agent check. HAProxy keeps the agent's last response until it gets another. */
  readonly hasAgent: boolean;
  /** HAProxy runs its own health check on the server. */
  readonly isChecked?: true;
  /** That check last timed out while connecting. */
  readonly isUnreachable?: true;
  /** Marked down by a health check or agent check. Also true during maintenance. */
  readonly isDown: boolean;
  readonly weight: number;
  readonly initialWeight: number;
};

export type RunningProxy = {
  /** Process ID plus start time, because process IDs are reused. Null if HAProxy does not report them. */
  readonly worker: string | null;
  /** Value of the generation marker, empty when the configuration has none. */
  readonly marker: string;
  /** Always false: HAProxy reports its marker, which is better evidence than the worker's start time. */
  readonly isNewerThanFile: false;
  /** Key: `backend/name`. */
  readonly servers: ReadonlyMap<string, RunningServer>;
  /** Keys of servers that an agent check marked down before the agent went away, and that would stay down. */
  readonly staleAgentDown: ReadonlySet<string>;
};

/** How the runtime API names a server. */
export function serverKey({ backend, name }: Pick<OwnedServer, "backend" | "name">): string {
  return `${backend}/${name}`;
}

/** Up to this many backends are queried individually. For more, one query fetches all. */
const FEW_BACKENDS = 8;

/** @throws ClusterduckError UNREACHABLE or TIMED_OUT. */
export async function queryWorker(
  channel: RuntimeChannel,
  backends: ReadonlySet<string>,
): Promise<RunningProxy> {
  const states =
    backends.size <= FEW_BACKENDS
      ? [...backends].map((backend) => `show servers state ${backend}`)
      : ["show servers state"];
  const text = await channel.run([`show env ${GENERATION_VARIABLE}`, "show info", ...states]);
  const pid = /^Pid: (\d+)$/m.exec(text)?.[1];
  const startedAt = /^Start_time_sec: (\d+)$/m.exec(text)?.[1];
  const servers = parseServersState(text);
  return {
    worker: pid === undefined ? null : `${pid}@${startedAt ?? ""}`,
    marker: new RegExp(`^${GENERATION_VARIABLE}=(.*)$`, "m").exec(text)?.[1] ?? "",
    isNewerThanFile: false,
    servers,
    staleAgentDown: await queryStaleAgentDown(channel, servers),
  };
}

/** Finds `RunningProxy.staleAgentDown`. `show stat` is expensive, so only backends with candidates are queried. */
async function queryStaleAgentDown(
  channel: RuntimeChannel,
  servers: ReadonlyMap<string, RunningServer>,
): Promise<ReadonlySet<string>> {
  const candidates = [...servers.values()].filter((each) => each.hasAgent && each.isDown && !each.isDisabled);
  const backends = new Set(candidates.map(({ backend }) => backend));
  const texts = [...backends].map((backend) => channel.run([`show stat ${backend} 4 -1`]));
  return new Set((await Promise.all(texts)).flatMap(parseStaleAgentDown));
}

/** Finds the servers in `show stat` that an agent check marked down and whose agent is now unreachable. */
export function parseStaleAgentDown(text: string): readonly string[] {
  // Parsing all rows of 10,000 servers would block the process for about a second during an update.
  const lines = text
    .split("\n")
    .filter((line) => line.includes("# pxname,") || line.includes("DOWN (agent)"));
  return parseStats(lines.join("\n"))
    .filter((row) => row["status"] === "DOWN (agent)" && /L4(CON|TOUT)$/.test(row["agent_status"] ?? ""))
    .map(({ pxname = "", svname = "" }) => serverKey({ backend: pxname, name: svname }));
}

/** Forced maintenance (by command, or by `disabled` at the start). Source: management manual, "show servers state". */
const FORCED_MAINTENANCE = 0x01;
const FORCED_DRAIN = 0x08;
const CHECK_ENABLED = 0x04;
/** `L4TOUT`. Source: check-t.h. */
const CONNECT_TIMED_OUT = "7";

const COLUMNS = [
  ...["be_name", "srv_name", "srv_addr", "srv_port", "srv_admin_state", "srv_op_state"],
  ...["srv_agent_state", "srv_uweight", "srv_iweight", "srv_check_state", "srv_check_status"],
];

/** Parses the table of `show servers state`, finding the columns by their header names. */
export function parseServersState(text: string): ReadonlyMap<string, RunningServer> {
  const servers = new Map<string, RunningServer>();
  let indexes: readonly number[] = [];
  for (const line of text.split("\n")) {
    if (line.startsWith("# be_id ")) {
      const header = line.slice(2).split(" ");
      indexes = COLUMNS.map((name) => header.indexOf(name));
    }
    if (!/^\d+ \S+ \d+ \S+ /.test(line)) continue;
    const cells = line.split(" ");
    const [
      backend = "",
      name = "",
      host = "",
      port,
      admin,
      operationalState,
      agent,
      weight,
      initialWeight,
      check,
      checkStatus,
    ] = indexes.map((index) => cells[index]);
    const server = {
      backend,
      name,
      host,
      port: Number(port),
      isDisabled: (Number(admin) & FORCED_MAINTENANCE) !== 0,
      isDraining: (Number(admin) & FORCED_DRAIN) !== 0,
      isDown: operationalState === "0",
      hasAgent: (Number(agent) & CHECK_ENABLED) !== 0,
      ...((Number(check) & CHECK_ENABLED) !== 0 && { isChecked: true as const }),
      ...(checkStatus === CONNECT_TIMED_OUT && { isUnreachable: true as const }),
      weight: Number(weight),
      initialWeight: Number(initialWeight),
    };
    servers.set(serverKey(server), server);
  }
  return servers;
}
