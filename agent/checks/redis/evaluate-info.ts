import type { InfoOptions } from "../../../common/config/checks/info.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { Facts } from "../../../common/model/observation.js";
import { counted } from "../../../common/text/plural.js";
import { countKeys, linesNamed, numberOf, type InfoFields } from "../../../common/redis/info-text.js";
import type { ProbeFinding } from "../check.js";
import { standbyFinding } from "./replies.js";
import { PROCESS_FIELDS } from "../../../common/redis/find-process.js";
import { ROLE_FIELDS, type RedisRole } from "../../../common/redis/role.js";

type InfoLimits = Pick<InfoOptions, "require_role" | "max_lag" | "max_lag_bytes" | "stale_replica">;
type Rule = (replies: InfoReplies, limits: InfoLimits) => Problem | null;
type Problem = Exclude<ProbeFinding, { readonly outcome: "passed" }>;

/** The first rule that finds a problem decides, so problems that stop a node from serving come first. */
const RULES: readonly Rule[] = [
  checkRole,
  checkLoading,
  checkClusterState,
  checkFirstSync,
  checkPrimaryLink,
  checkLagTime,
  checkAof,
  checkMemory,
  checkMinReplicas,
  checkPause,
  checkClientLimit,
  checkLagBytes,
];

/** Evaluates a server's replies to INFO and ROLE. Pure. */
export function evaluateInfo(replies: InfoReplies, limits: InfoLimits): ProbeFinding {
  const facts = redisFactsOf(replies);
  for (const rule of RULES) {
    const problem = rule(replies, limits);
    if (problem !== null) return { ...problem, facts };
  }
  const { require_role: required } = limits;
  const { kind } = replies.role;
  // A KeyDB active replica is both a primary and a replica.
  if (required !== undefined && required !== kind && kind !== "active-replica") {
    return standbyFinding(facts, `it is a ${kind}, and the health check requires a ${required}`);
  }
  return { outcome: "passed", facts, ...warningsOf(replies, limits) };
}

function checkRole({ role }: InfoReplies, { require_role: required }: InfoLimits): Problem | null {
  if (role.kind === "sentinel")
    return inconclusive("this is a Redis Sentinel, not a Redis server. Use a health check with type: basic");
  if (role.kind !== "unknown" || required === undefined) return null;
  return inconclusive(
    `the server's role is ${role.text}, so require_role: ${required} cannot be checked. Remove require_role`,
  );
}

function inconclusive(detail: string): Problem {
  return { outcome: "inconclusive", reason: "mismatch", detail };
}

// The coordinators store `detail` as the cause of the node's state and show it for as long as that state lasts. Figures
// that keep changing (lag, time left) therefore belong in `facts`, the node's metadata.
function checkLoading({ fields }: InfoReplies): Problem | null {
  if (fields.get("loading") !== "1" && fields.get("async_loading") !== "1") return null;
  return { outcome: "degraded", reason: "loading", detail: "loading its dataset" };
}

function checkClusterState({ fields }: InfoReplies): Problem | null {
  if (fields.get("cluster_state") !== "fail") return null;
  const detail = "Redis Cluster is down (cluster_state:fail), so clients get CLUSTERDOWN errors";
  return { outcome: "degraded", reason: "notServing", detail };
}

/** Before its first sync, a replica returns nil for every read, which is worse than not responding. */
function checkFirstSync({ role, fields }: InfoReplies): Problem | null {
  if (role.kind !== "replica" || role.link === "connected") return null;
  const wasEverUp =
    linkDownSeconds(fields) !== undefined || (numberOf(fields, "master_repl_offset") ?? 0) > 0;
  if (wasEverUp || countKeys(fields) > 0) return null;
  return {
    outcome: "failed",
    reason: "staleReplica",
    detail: `has not completed its first sync from the primary ${role.primary} (link: ${role.link}), so it has no data`,
  };
}

function checkPrimaryLink({ role, fields }: InfoReplies, limits: InfoLimits): Problem | null {
  if (role.kind !== "replica" || limits.stale_replica === "allowed") return null;
  if (fields.get("master_link_status") !== "down") return null;
  // Fencing detaches a server by making it a replica of port 0.
  const cause = role.primary.endsWith(":0")
    ? "fenced until the coordinators assign a role"
    : `disconnected from the primary ${role.primary} (link: ${role.link})`;
  return {
    outcome: limits.stale_replica,
    reason: "staleReplica",
    detail: `${cause}, so reads may return stale data`,
  };
}

function checkLagTime(replies: InfoReplies, { max_lag: maxLagMs }: InfoLimits): Problem | null {
  const { role, fields } = replies;
  const seconds = lagSeconds(fields);
  if (role.kind !== "replica" || maxLagMs === undefined || seconds === undefined) return null;
  const isLinked = fields.get("master_link_status") === "up";
  if (seconds * 1000 <= maxLagMs || (isLinked && seconds <= maxSilenceSeconds(replies))) return null;
  const detail = `no contact with the primary for longer than max_lag (${formatDuration(maxLagMs)})`;
  return { outcome: "degraded", reason: "staleReplica", detail };
}

function checkLagBytes(
  { role, fields }: InfoReplies,
  { max_lag_bytes: maxBytes }: InfoLimits,
): Problem | null {
  const bytes = lagBytes(fields);
  if (role.kind !== "replica" || maxBytes === undefined || bytes === undefined || bytes <= maxBytes)
    return null;
  const detail = `more than max_lag_bytes (${maxBytes}) of the data received from the primary is not applied yet`;
  return { outcome: "degraded", reason: "staleReplica", detail };
}

function checkAof({ fields }: InfoReplies): Problem | null {
  if (fields.get("aof_last_write_status") !== "err") return null;
  return notWritable("rejects writes: cannot write to the append-only file (aof_last_write_status:err)");
}

function checkMemory({ role, fields }: InfoReplies): Problem | null {
  const limit = numberOf(fields, "maxmemory") ?? 0;
  const used = (numberOf(fields, "used_memory") ?? 0) - (numberOf(fields, "mem_not_counted_for_evict") ?? 0);
  // A replica does not enforce the limit itself (replica-ignore-maxmemory).
  if (role.kind !== "primary" || limit === 0 || fields.get("maxmemory_policy") !== "noeviction") return null;
  if (used <= limit) return null;
  return notWritable(
    `rejects writes: uses ${used} bytes, maxmemory is ${limit} and maxmemory-policy is noeviction`,
  );
}

/** INFO has `min_slaves_good_slaves` only if `min-replicas-to-write` is set. */
function checkMinReplicas({ role, fields, minReplicasToWrite }: InfoReplies): Problem | null {
  const good = numberOf(fields, "min_slaves_good_slaves");
  if (role.kind !== "primary" || good === undefined || good >= (minReplicasToWrite ?? 1)) return null;
  const required = minReplicasToWrite === null ? "" : `, and min-replicas-to-write is ${minReplicasToWrite}`;
  return notWritable(`rejects writes: has ${counted(good, "good replica")}${required}`);
}

function checkPause({ fields }: InfoReplies): Problem | null {
  const actions = fields.get("paused_actions") ?? "none";
  return actions === "none" ? null : notWritable(`clients are paused (paused_actions:${actions})`);
}

function checkClientLimit({ fields }: InfoReplies): Problem | null {
  const limit = numberOf(fields, "maxclients");
  const clients = numberOf(fields, "connected_clients");
  if (limit === undefined || clients === undefined || clients < limit) return null;
  const detail = `rejects new connections: has ${counted(clients, "client")}, and maxclients is ${limit}`;
  return { outcome: "degraded", reason: "connectionLimit", detail };
}

function warningsOf(
  replies: InfoReplies,
  { max_lag: maxLagMs }: InfoLimits,
): { warnings?: readonly string[] } {
  const { role, fields } = replies;
  const warnings: string[] = [];
  if (fields.get("rdb_last_bgsave_status") === "err")
    warnings.push("the last RDB save failed, so a restart may lose data");
  const silence = maxSilenceSeconds(replies);
  if (role.kind === "replica" && maxLagMs !== undefined && maxLagMs < silence * 1000)
    warnings.push(
      `max_lag is ${formatDuration(maxLagMs)}, but the effective limit is ${silence} s: an idle primary pings its replicas only every ${silence - 1} s (repl-ping-replica-period)`,
    );
  return warnings.length === 0 ? {} : { warnings };
}

/** The longest normal silence of an idle primary, plus one second because Redis reports whole seconds. */
function maxSilenceSeconds({ pingSeconds }: InfoReplies): number {
  return (pingSeconds ?? DEFAULT_PING_SECONDS) + 1;
}

function notWritable(detail: string): Problem {
  return { outcome: "degraded", reason: "notWritable", detail };
}

type InfoReplies = {
  readonly role: RedisRole;
  readonly fields: InfoFields;
  /** From CONFIG GET min-replicas-to-write. Null if it was not queried or is unavailable. */
  readonly minReplicasToWrite: number | null;
  /** From CONFIG GET repl-ping-replica-period. Null if it was not queried or is unavailable. */
  readonly pingSeconds: number | null;
};

const DEFAULT_PING_SECONDS = 10;

/** For a link that was never up, Redis reports -1, and old versions report the seconds since 1970. */
const NEVER_UP_SECONDS = 1_000_000_000;
const REPORTED_FIELDS = [
  "run_id",
  "redis_version",
  "valkey_version",
  "redis_mode",
  "server_mode",
  "uptime_in_seconds",
  "master_replid",
  "master_replid2",
  "repl_backlog_active",
  "master_repl_offset",
  "slave_repl_offset",
  "slave_read_repl_offset",
  "slave_priority",
  "replica_announced",
  "master_link_status",
  "master_last_io_seconds_ago",
  "master_link_down_since_seconds",
  "master_sync_in_progress",
  "connected_slaves",
  "loading",
  "loading_eta_seconds",
  "used_memory",
  "maxmemory",
  "maxmemory_policy",
  "connected_clients",
  "maxclients",
  "blocked_clients",
  "rejected_connections",
  "evicted_keys",
  "latest_fork_usec",
  "rdb_last_bgsave_status",
  "aof_last_write_status",
] as const;

/** The lines of INFO that the check reads: for its facts, its rules, the role and the server's process. */
export const CHECKED_LINES = linesNamed([
  ...REPORTED_FIELDS,
  String.raw`db\d+`,
  "async_loading",
  "cluster_enabled",
  "cluster_state",
  "mem_not_counted_for_evict",
  "min_slaves_good_slaves",
  "paused_actions",
  ...ROLE_FIELDS,
  ...PROCESS_FIELDS,
]);

/** The server's `facts` (node metadata). The keys are INFO's field names, except where those are unclear. */
export function redisFactsOf({ role, fields }: Pick<InfoReplies, "role" | "fields">): Facts {
  const facts: Record<string, string> = { role: role.kind, keys: String(countKeys(fields)) };
  for (const name of REPORTED_FIELDS) {
    const value = fields.get(name);
    if (value !== undefined && value !== "") facts[name] = value;
  }
  if (role.kind === "replica") {
    if (role.primary !== "") facts.primary = role.primary;
    facts.link = role.link;
    const seconds = lagSeconds(fields);
    const bytes = lagBytes(fields);
    if (seconds !== undefined) facts.lag_seconds = String(seconds);
    if (bytes !== undefined) facts.lag_bytes = String(bytes);
  }
  if (role.kind === "primary" && role.replicas.length > 0) {
    const behind = role.replicas.map(({ addr, offset }) => `${addr}=${Math.max(0, role.offset - offset)}`);
    facts.replica_lag_bytes = behind.sort().join(" ");
  }
  return facts;
}

/** Seconds since the replica's last contact with its primary, if known. */
function lagSeconds(fields: InfoFields): number | undefined {
  const lastIoSeconds = numberOf(fields, "master_last_io_seconds_ago");
  if (lastIoSeconds !== undefined && lastIoSeconds >= 0) return lastIoSeconds;
  return linkDownSeconds(fields);
}

/** How long the link to the primary has been down. Undefined if it is up or has never been up. */
function linkDownSeconds(fields: InfoFields): number | undefined {
  const seconds = numberOf(fields, "master_link_down_since_seconds");
  return seconds === undefined || seconds < 0 || seconds > NEVER_UP_SECONDS ? undefined : seconds;
}

/** Bytes that the replica has received but not yet applied. */
function lagBytes(fields: InfoFields): number | undefined {
  const received = numberOf(fields, "slave_read_repl_offset");
  const applied = numberOf(fields, "slave_repl_offset");
  return received === undefined || applied === undefined ? undefined : Math.max(0, received - applied);
}
