/** The installation that a schedule is played on: real servers in `real/`, or test/simulation/failover/chaos-lab.ts. */
import type { History, Role, Status } from "./history.js";
import type { Host, Impairment, Program, Setup, Wait } from "./schedule.js";

export type Link = readonly [
  from: Host | "application",
  to: Host,
  ports?: "redis" | "all",
  response?: "reset",
];

/** A command of the operator. Sentinel needs none of them. */
export type Operation =
  | { readonly kind: "drain" | "enable" | "remove" | "add"; readonly host: Host }
  | { readonly kind: "rename" | "reconfigure" };

export type LaunchOptions = { readonly isWiped: boolean; readonly isFenced?: true };

/** The outcome of one schedule. The log is for people: the judge does not get it. */
export type Run = { readonly history: History; readonly log: readonly string[] };

export type StatusOutput = Pick<Status, "text" | "problems">;

/** A lab has launched all its programs when it is created. */
export interface Lab {
  readonly setup: Setup;
  /** A Sentinel does the work of its host's coordinator and agent, so it gets the faults of both. */
  readonly manager: "clusterduck" | "sentinel";
  nowMs(): number;
  /** Ends early when `signal` aborts. */
  sleep(durationMs: number, signal?: AbortSignal): Promise<void>;
  /** Resolves when the servers have saved some data, the leader is on its host, and a failover is possible. */
  settle(): Promise<void>;
  connect(host: Host): LabClient;
  /** The application asks this host's Sentinel port for the primary. Resolves with null if it gets none in time. */
  findPrimary(host: Host, timeoutMs: number): Promise<Host | null>;
  /** The application sends a write command that changes no data. Resolves with whether it succeeded in time. */
  writeRemotely(host: Host, timeoutMs: number): Promise<boolean>;
  /** The host of the latest Raft leader. */
  leader(): Host;

  signal(host: Host, program: Program, signal: "SIGKILL" | "SIGTERM" | "SIGSTOP" | "SIGCONT"): void;
  /** Kills what is left of the previous process, and launches the next one. */
  launch(host: Host, program: Program, options: LaunchOptions): Promise<void>;
  /** Resolves when the launched process has started or exited. */
  untilStarted(host: Host, program: Program): Promise<void>;
  /** Kills the host's programs without closing their connections, and discards what Redis had not synced. */
  powerOff(host: Host): Promise<void>;
  /** Launches nothing. */
  powerOn(host: Host): Promise<void>;
  /** Drops or rejects the packets on exactly these links. */
  cut(links: readonly Link[]): Promise<void>;
  /** Replaces the impairments. `hosts` returns those that have one. */
  impair(hosts: (impairment: Impairment) => readonly Host[]): Promise<void>;
  /** Resolves when the operator's command has succeeded or failed. */
  switchOver(to: Host): Promise<void>;
  forceFullSync(primary: Host): Promise<void>;
  deleteKeys(primary: Host, ttlMs: number): Promise<void>;
  /** Resolves after `durationMs`. */
  runScript(host: Host, durationMs: number): Promise<void>;
  /** Spares the clients on the server's own host that `connect` has returned. */
  disconnect(host: Host): Promise<void>;
  resetStats(host: Host): Promise<void>;
  /** Resolves with whether the command has succeeded. */
  operate(operation: Operation): Promise<boolean>;

  /** The result of `duckctl status` at the coordinator on this host. */
  status(host: Host): Promise<StatusOutput>;
  backups(): Promise<readonly (readonly number[])[]>;
  /** The programs' log lines, in order. Each starts with its second, and names hosts instead of their addresses. */
  log(): readonly string[];
}

/**
 * A connection to the server on the client's own host, with one request at a time and no timeout. A request rejects on an
 * error reply or a closed connection. The next one reconnects.
 */
export interface LabClient {
  /** Appends to the list of writes. */
  append(id: number): Promise<void>;
  /** A write command that changes no data. */
  touch(): Promise<void>;
  /** `WAIT` or `WAITAOF` on the connection of the last write. Resolves with false after `timeoutMs`. */
  confirm(wait: Wait, timeoutMs: number): Promise<boolean>;
  role(): Promise<Role>;
  /** The list of writes from this index on. */
  list(from: number): Promise<readonly number[]>;
}
