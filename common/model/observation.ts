import type { NodeRef, NodeRole } from "./node.js";

/** A machine-readable reason why a check did not pass. */
export type CheckReason = (typeof CHECK_REASONS)[number];
export const CHECK_REASONS = [
  "refused",
  "timedOut",
  "unreachable",
  "reset",
  "closed",
  "dns",
  "tls",
  "certificateExpiry",
  "protocol",
  "badStatus",
  "badBody",
  "tooLarge",
  "mismatch",
  "loading",
  "notWritable",
  "busy",
  "staleReplica",
  "connectionLimit",
  "auth",
  "notServing",
  "exitCode",
  "slow",
  "overloaded",
  "internal",
] as const;

/**
 * Data that a check collects, such as a Redis version or lag. New facts replace all old ones. Four affect routing:
 * `role`, `ROLE_FACT`, `standby` (why a healthy node gets no traffic) and `ip` (what its host name resolved to).
 */
export type Facts = Readonly<Record<string, string>>;

/** The fact of a check with `roles`. Unlike Redis's `role`, it counts only in the observation that carries it. */
export const ROLE_FACT = "reported_role";

/** `none`: the node responded, and is neither a primary nor a replica. */
export type ReportedRole = NodeRole | "none";

/** The result of running a health check once. */
export type Observation = { readonly latencyMs: number; readonly facts?: Facts } & (
  | { readonly outcome: "passed"; readonly warnings?: readonly string[] }
  /** The node responds, but is impaired. */
  | ({ readonly outcome: "degraded"; readonly warnings?: readonly string[] } & CheckProblem)
  | ({ readonly outcome: "failed" } & CheckProblem)
  /** The observer could not run the check. This raises a warning and never affects the verdict. */
  | ({ readonly outcome: "inconclusive" } & CheckProblem)
);

/** Why a check did not pass. `detail` is the raw error text. */
type CheckProblem = { readonly reason: CheckReason; readonly detail: string };

export type CheckOutcome = Observation["outcome"];

/** The detail of a timeout before the connection was accepted. Older agents send no code for that, so it never changes. */
export const CONNECT_TIMED_OUT = "timed out while connecting";
export const TLS_TIMED_OUT = "connected, but timed out in the TLS handshake";

/** Whether a check got no response at all. Only such a failure can be caused by an overloaded observer. */
export function isSilence(observation: Observation): boolean {
  if (observation.outcome !== "failed") return false;
  return observation.reason === "timedOut" || observation.reason === "unreachable";
}

export function isConnectFailure(observation: Observation): boolean {
  if (observation.outcome !== "failed") return false;
  return ["refused", "unreachable"].includes(observation.reason) || observation.detail === CONNECT_TIMED_OUT;
}

/** Whether an HTTP or gRPC server sent a response that fails the check, which proves that it runs. */
export function isErrorResponse(observation: Observation): boolean {
  return (
    observation.outcome === "failed" && ["badStatus", "badBody", "notServing"].includes(observation.reason)
  );
}

/** Whether other credentials could make an inconclusive check work. Redis's protected mode (`DENIED`) rejects all. */
export function hasRejectedCredentials({
  reason,
  detail,
}: {
  readonly reason: CheckReason;
  readonly detail: string;
}): boolean {
  return reason === "auth" && !detail.startsWith("DENIED");
}

/** An observation with its context, as sent to the coordinators. */
export type ObservationReport = {
  readonly node: NodeRef;
  readonly check: string;
  readonly observation: Observation;
  /** Consecutive results on the same side (passed or degraded, or else failing), including this one. */
  readonly consecutive: number;
  /** Consecutive refused connections that were at least 100 ms apart. */
  readonly refusals: number;
  /** The process that served the port has exited and the port is closed. */
  readonly hasProcessExited: boolean;
  /** An early warning: the response is late but has not timed out. It prompts more checks and is never a vote. */
  readonly isDoubt: boolean;
  /** When the check ended, by the observer's monotonic clock. */
  readonly takenAtMs: number;
  /** Within the observer only: the report has no news, and may wait this long for another message to leave with. */
  readonly mayWaitMs?: number;
};

/** The facts of a Redis server that change all the time, and that no verdict on a healthy node depends on. */
const FIGURES: ReadonlySet<string> = new Set([
  "uptime_in_seconds",
  "round_trip_p99_ms",
  "keys",
  "evicted_keys",
  "used_memory",
  "connected_clients",
  "blocked_clients",
  "master_repl_offset",
  "slave_repl_offset",
  "slave_read_repl_offset",
  "master_last_io_seconds_ago",
  "lag_seconds",
  "lag_bytes",
  "replica_lag_bytes",
]);

export function differsOnlyInFigures(old: Facts | undefined, current: Facts | undefined): boolean {
  if (old === current || old === undefined || current === undefined) return old === current;
  const names = Object.keys(current);
  return (
    names.length === Object.keys(old).length &&
    names.every((name) => old[name] === current[name] || FIGURES.has(name))
  );
}
