import type { InfoOptions } from "../../common/config/checks/info.js";
import { formatDuration } from "../../common/text/duration.js";
import type { Facts } from "../../common/model/observation.js";
import { counted } from "../../common/text/plural.js";
import { keysOf, numberOf, type InfoFields } from "../../redis/info-text.js";
import { standby, type Finding } from "./replies.js";
import type { RedisRole } from "../../redis/role.js";

type Rules = Pick<InfoOptions, "require_role" | "max_lag" | "max_lag_bytes" | "stale_replica">;
type Judge = (answers: InfoAnswers, rules: Rules) => Problem | null;
type Problem = Exclude<Finding, { readonly outcome: "passed" }>;

/** The first problem that applies decides: those that keep a node from serving come first. */
const JUDGES: readonly Judge[] = [
  hasNoRole,
  isLoading,
  isInClusterDown,
  neverSynced,
  lostPrimary,
  hasStaleData,
  cannotPersist,
  isFull,
  lacksReplicas,
  isPaused,
  isAtClientLimit,
  lagsBehind,
];

/** Pure: what INFO and ROLE together say of a server that answered both. */
export function judgeInfo(answers: InfoAnswers, rules: Rules): Finding {
  const facts = factsOf(answers);
  for (const judge of JUDGES) {
    const problem = judge(answers, rules);
    if (problem !== null) return { ...problem, facts };
  }
  const { require_role: wanted } = rules;
  const { kind } = answers.role;
  // KeyDB's active replica is both.
  if (wanted !== undefined && wanted !== kind && kind !== "active-replica") {
    return standby(facts, `it is a ${kind}, and the health check requires a ${wanted}`);
  }
  return { outcome: "passed", facts, ...warningsOf(answers, rules) };
}

function hasNoRole({ role }: InfoAnswers, { require_role: wanted }: Rules): Problem | null {
  if (role.kind === "sentinel")
    return inconclusive("this is a Redis Sentinel, not a Redis server. Use a health check with type: basic");
  if (role.kind !== "unknown" || wanted === undefined) return null;
  return inconclusive(
    `the server's role is ${role.text}, so require_role: ${wanted} cannot be checked. Remove require_role`,
  );
}

function inconclusive(detail: string): Problem {
  return { outcome: "inconclusive", reason: "mismatch", detail };
}

// A detail is stored as the cause of the node's state and shown for as long as that lasts. Figures that keep changing
// (lag, time left) therefore belong in the facts.
function isLoading({ fields }: InfoAnswers): Problem | null {
  if (fields.get("loading") !== "1" && fields.get("async_loading") !== "1") return null;
  return { outcome: "degraded", reason: "loading", detail: "loading its dataset" };
}

function isInClusterDown({ fields }: InfoAnswers): Problem | null {
  if (fields.get("cluster_state") !== "fail") return null;
  const detail = "Redis Cluster is down (cluster_state:fail), so clients get CLUSTERDOWN errors";
  return { outcome: "degraded", reason: "notServing", detail };
}

/** Before its first synchronisation a replica answers nil to every read: worse than no answer. */
function neverSynced({ role, fields }: InfoAnswers): Problem | null {
  if (role.kind !== "replica" || role.link === "connected") return null;
  const wasEverUp =
    linkDownSeconds(fields) !== undefined || (numberOf(fields, "master_repl_offset") ?? 0) > 0;
  if (wasEverUp || keysOf(fields) > 0) return null;
  return {
    outcome: "failed",
    reason: "staleReplica",
    detail: `has not completed its first sync from the primary ${role.primary} (link: ${role.link}), so it has no data`,
  };
}

/** In all of its databases; INFO lists those that hold some: `db0:keys=1,expires=0,avg_ttl=0`. */
function lostPrimary({ role, fields }: InfoAnswers, rules: Rules): Problem | null {
  if (role.kind !== "replica" || rules.stale_replica === "allowed") return null;
  if (fields.get("master_link_status") !== "down") return null;
  // No server has port 0: it was told to follow nobody.
  const trouble = role.primary.endsWith(":0")
    ? "fenced until the coordinators assign a role"
    : `disconnected from the primary ${role.primary} (link: ${role.link})`;
  return {
    outcome: rules.stale_replica,
    reason: "staleReplica",
    detail: `${trouble}, so reads may return stale data`,
  };
}

function hasStaleData(answers: InfoAnswers, { max_lag: maxLagMs }: Rules): Problem | null {
  const { role, fields } = answers;
  const seconds = lagSeconds(fields);
  if (role.kind !== "replica" || maxLagMs === undefined || seconds === undefined) return null;
  if (seconds * 1000 <= maxLagMs || (isLinked(fields) && seconds <= silenceSeconds(answers))) return null;
  const detail = `no contact with the primary for longer than max_lag (${formatDuration(maxLagMs)})`;
  return { outcome: "degraded", reason: "staleReplica", detail };
}

function lagsBehind({ role, fields }: InfoAnswers, { max_lag_bytes: maxBytes }: Rules): Problem | null {
  const bytes = lagBytes(fields);
  if (role.kind !== "replica" || maxBytes === undefined || bytes === undefined || bytes <= maxBytes)
    return null;
  const detail = `more than max_lag_bytes (${maxBytes}) of the data received from the primary is not applied yet`;
  return { outcome: "degraded", reason: "staleReplica", detail };
}

function cannotPersist({ fields }: InfoAnswers): Problem | null {
  if (fields.get("aof_last_write_status") !== "err") return null;
  return notWritable("rejects writes: cannot write to the append-only file (aof_last_write_status:err)");
}

function isFull({ role, fields }: InfoAnswers): Problem | null {
  const limit = numberOf(fields, "maxmemory") ?? 0;
  const used = (numberOf(fields, "used_memory") ?? 0) - (numberOf(fields, "mem_not_counted_for_evict") ?? 0);
  // A replica follows its primary and does not enforce the limit itself (replica-ignore-maxmemory).
  if (role.kind !== "primary" || limit === 0 || fields.get("maxmemory_policy") !== "noeviction") return null;
  if (used <= limit) return null;
  return notWritable(
    `rejects writes: uses ${used} bytes, maxmemory is ${limit} and maxmemory-policy is noeviction`,
  );
}

/** INFO has this field only where `min-replicas-to-write` is set. */
function lacksReplicas({ role, fields, minReplicasToWrite }: InfoAnswers): Problem | null {
  const good = numberOf(fields, "min_slaves_good_slaves");
  if (role.kind !== "primary" || good === undefined || good >= (minReplicasToWrite ?? 1)) return null;
  const wanted = minReplicasToWrite === null ? "" : `, and min-replicas-to-write is ${minReplicasToWrite}`;
  return notWritable(`rejects writes: has ${counted(good, "good replica")}${wanted}`);
}

function isPaused({ fields }: InfoAnswers): Problem | null {
  const actions = fields.get("paused_actions") ?? "none";
  return actions === "none" ? null : notWritable(`clients are paused (paused_actions:${actions})`);
}

function isAtClientLimit({ fields }: InfoAnswers): Problem | null {
  const limit = numberOf(fields, "maxclients");
  const clients = numberOf(fields, "connected_clients");
  if (limit === undefined || clients === undefined || clients < limit) return null;
  const detail = `rejects new connections: has ${counted(clients, "client")}, and maxclients is ${limit}`;
  return { outcome: "degraded", reason: "connectionLimit", detail };
}

function warningsOf(answers: InfoAnswers, { max_lag: maxLagMs }: Rules): { warnings?: readonly string[] } {
  const { role, fields } = answers;
  const warnings: string[] = [];
  if (fields.get("rdb_last_bgsave_status") === "err")
    warnings.push("the last RDB save failed, so a restart may lose data");
  const silence = silenceSeconds(answers);
  if (role.kind === "replica" && maxLagMs !== undefined && maxLagMs < silence * 1000)
    warnings.push(
      `max_lag is ${formatDuration(maxLagMs)}, but the effective limit is ${silence} s: an idle primary pings its replicas only every ${silence - 1} s (repl-ping-replica-period)`,
    );
  return warnings.length === 0 ? {} : { warnings };
}

function isLinked(fields: InfoFields): boolean {
  return fields.get("master_link_status") === "up";
}

/** How long a primary may be silent that has nothing to say; a second more, for Redis counts whole ones. */
function silenceSeconds({ pingSeconds }: InfoAnswers): number {
  return (pingSeconds ?? PING_SECONDS) + 1;
}

function notWritable(detail: string): Problem {
  return { outcome: "degraded", reason: "notWritable", detail };
}

/** What one run of `info` learnt. */
type InfoAnswers = {
  readonly role: RedisRole;
  readonly fields: InfoFields;
  /** CONFIG GET min-replicas-to-write; null: not asked, or not told. */
  readonly minReplicasToWrite: number | null;
  /** CONFIG GET repl-ping-replica-period; null: not asked, or not told. */
  readonly pingSeconds: number | null;
};

/** Redis's default. */
const PING_SECONDS = 10;

/** A link that never was up is told as -1, or by old servers as the seconds since 1970. */
const NEVER_UP_SECONDS = 1_000_000_000;
const KEPT_FIELDS = [
  "run_id",
  "redis_version",
  "valkey_version",
  "redis_mode",
  "uptime_in_seconds",
  "master_replid",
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

/** Facts under INFO's own names, and under ours where INFO has none or an unclear one. */
export function factsOf({ role, fields }: Pick<InfoAnswers, "role" | "fields">): Facts {
  const facts: Record<string, string> = { role: role.kind, keys: String(keysOf(fields)) };
  for (const name of KEPT_FIELDS) {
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

/** Seconds since it last heard of its primary, or since it lost it; undefined: not known. */
function lagSeconds(fields: InfoFields): number | undefined {
  const heard = numberOf(fields, "master_last_io_seconds_ago");
  if (heard !== undefined && heard >= 0) return heard;
  return linkDownSeconds(fields);
}

/** Seconds since a replica lost its primary; undefined: it has it, or never had. */
function linkDownSeconds(fields: InfoFields): number | undefined {
  const seconds = numberOf(fields, "master_link_down_since_seconds");
  return seconds === undefined || seconds < 0 || seconds > NEVER_UP_SECONDS ? undefined : seconds;
}

/** Bytes that it received of its primary, but has not applied. */
function lagBytes(fields: InfoFields): number | undefined {
  const received = numberOf(fields, "slave_read_repl_offset");
  const applied = numberOf(fields, "slave_repl_offset");
  return received === undefined || applied === undefined ? undefined : Math.max(0, received - applied);
}
