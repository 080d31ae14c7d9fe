/** What failover and fencing need to know about a server, read from one INFO reply. */
import { countKeys, numberOf } from "./info-text.js";
import type { InfoFields, InfoLookup } from "./info-text.js";
import { joinAddress } from "./role.js";

/** A fenced server replicates from this host and port, where no server can listen. */
export const FENCE_TARGET = ["127.0.0.1", "0"] as const;
export const FENCE_ADDR = FENCE_TARGET.join(":");

export type ServerStatus = {
  /** Changes with every start of the process. */
  readonly runId: string;
  readonly uptimeMs: number;
  /** `fenced`: a replica without a primary. `other`: Redis Cluster, Sentinel or KeyDB's active replication. */
  readonly role: "primary" | "replica" | "fenced" | "other";
  /** The address that a replica replicates from, as the replica reports it. Empty for other roles. */
  readonly source: string;
  readonly isLinkUp: boolean;
  /** The replica receives or loads the dataset of a full sync. */
  readonly isSyncing: boolean;
  /** How long the link to the primary has been down: 0 while up, null if it was never up since the server started. */
  readonly linkDownMs: number | null;
  readonly replicationId: string;
  /** Bytes of the replication stream. */
  readonly offset: number;
  /** The replication ID before the last promotion, and the offset at which it ended. */
  readonly previous: { readonly id: string; readonly endOffset: number } | null;
  /** Without a backlog Redis does not count writes, so the ID and offset do not describe the dataset. */
  readonly hasBacklog: boolean;
  readonly connectedReplicas: number;
  /** Connected replicas that have sent an acknowledgement within the last two seconds. */
  readonly activeReplicas: number;
  /** For each connected replica, the longest time that can have passed since its last acknowledgement. */
  readonly replicaSilencesMs: readonly number[];
  /** The replicas that have completed their sync, at the addresses that they announce. Active as in `activeReplicas`. */
  readonly onlineReplicas: readonly { readonly addr: string; readonly isActive: boolean }[];
  /** How often agents have queried the server for the failsafe. Null if it has no such counter, as before Redis 6.2. */
  readonly failsafeQueries: number | null;
  /** All error replies, which include those queries. Redis drops its counters by kind when there are too many kinds. */
  readonly errorReplies: number | null;
  /** Falls only when the statistics, and with them `failsafeQueries`, are reset. */
  readonly commandCount: number;
  /** The server waits for its replicas before it exits. */
  readonly isShuttingDown: boolean;
  readonly keys: number;
  /** Keys that expired or were evicted since the start. Their deletions count in `offset`. */
  readonly removedKeys: number;
  readonly isLoading: boolean;
  readonly hasAof: boolean;
  /** The size of the AOF, which only a rewrite reduces. */
  readonly aofBytes: number;
  /** A rewrite of the AOF is due, runs, or has failed. After a full sync, the AOF lacks the new data until one succeeds. */
  readonly isAofPending: boolean;
  /** The last RDB save or AOF write failed. Depending on its configuration, the server then rejects writes. */
  readonly hasFailedToPersist: boolean;
  /** Commands that this process has replicated or loaded have failed, for example in a database that it lacks. */
  readonly hasFailedWrites: boolean;
  /** How many have failed since the statistics were reset. A full sync does not lower it. */
  readonly failedWrites: number;
  /** The offset at which the backlog was created, as a full sync does. Null once the backlog is full. */
  readonly backlogStart: number | null;
  /** `replica-priority`: the lowest number is promoted first, and 0 is never promoted automatically. */
  readonly priority: number;
  /** The replicas that count for `min-replicas-to-write`. Null without that setting. */
  readonly goodReplicas: number | null;
  /** True for a replica with `replica-read-only no`. */
  readonly isWritableReplica: boolean;
};

const PRIORITY_DEFAULT = 100;
/** A server that starts without files writes an AOF that holds only a header. */
const NEW_AOF_BYTES_MAX = 256;
const NO_REPLICATION_ID = "0".repeat(40);
/** Redis before 6.2.2 reports a link that was never up as down since 1970. */
const NEVER_UP_SECONDS = 1_000_000_000;

export function parseStatus(fields: InfoFields): ServerStatus {
  return statusFrom(fields, countKeys(fields));
}

export function statusFrom(fields: InfoLookup, keys: number): ServerStatus {
  const source =
    fields.get("role") === "slave" ? joinAddress(fields.get("master_host"), fields.get("master_port")) : "";
  const role = roleOf(fields, source);
  const isLinkUp = fields.get("master_link_status") === "up";
  const downSeconds = numberOf(fields, "master_link_down_since_seconds") ?? -1;
  const wasNeverUp = downSeconds < 0 || downSeconds > NEVER_UP_SECONDS;
  const previousId = fields.get("master_replid2") ?? NO_REPLICATION_ID;
  const connectedReplicas = numberOf(fields, "connected_slaves") ?? 0;
  const replicaLines: string[] = [];
  while (replicaLines.length < connectedReplicas && fields.has(`slave${replicaLines.length}`))
    replicaLines.push(fields.get(`slave${replicaLines.length}`) ?? "");
  const queries = /^count=(\d+)/.exec(fields.get("errorstat_NOPROTO") ?? "")?.[1];
  const failedWrites = numberOf(fields, "unexpected_error_replies") ?? 0;
  const hasWholeBacklog =
    (numberOf(fields, "repl_backlog_histlen") ?? 0) < (numberOf(fields, "repl_backlog_size") ?? 0);
  // Redis reports whole seconds.
  const replicaSilencesMs = replicaLines.map(
    (line) => (Number(/\blag=(\d+)/.exec(line)?.[1] ?? Infinity) + 1) * 1_000,
  );
  return {
    runId: fields.get("run_id") ?? "",
    uptimeMs: (numberOf(fields, "uptime_in_seconds") ?? 0) * 1_000,
    role,
    source: role === "replica" ? source : "",
    isLinkUp,
    isSyncing: fields.get("master_sync_in_progress") === "1",
    linkDownMs: isLinkUp ? 0 : wasNeverUp ? null : downSeconds * 1_000,
    replicationId: fields.get("master_replid") ?? "",
    offset: numberOf(fields, "master_repl_offset") ?? 0,
    previous:
      previousId === NO_REPLICATION_ID
        ? null
        : { id: previousId, endOffset: (numberOf(fields, "second_repl_offset") ?? 1) - 1 },
    hasBacklog: fields.get("repl_backlog_active") === "1",
    connectedReplicas,
    activeReplicas: replicaSilencesMs.filter((silenceMs) => silenceMs <= 2_000).length,
    replicaSilencesMs,
    onlineReplicas: replicaLines.flatMap((line, at) => {
      const [, host, port] = /^ip=(.*),port=(\d+),state=online\b/.exec(line) ?? [];
      return host === undefined
        ? []
        : { addr: joinAddress(host, port), isActive: (replicaSilencesMs[at] ?? 0) <= 2_000 };
    }),
    failsafeQueries: queries === undefined ? null : Number(queries),
    errorReplies: numberOf(fields, "total_error_replies") ?? null,
    commandCount: numberOf(fields, "total_commands_processed") ?? 0,
    isShuttingDown: fields.has("shutdown_in_milliseconds"),
    keys,
    removedKeys: (numberOf(fields, "expired_keys") ?? 0) + (numberOf(fields, "evicted_keys") ?? 0),
    isLoading: fields.get("loading") === "1",
    hasAof: fields.get("aof_enabled") === "1",
    aofBytes: numberOf(fields, "aof_current_size") ?? 0,
    isAofPending:
      [fields.get("aof_rewrite_in_progress"), fields.get("aof_rewrite_scheduled")].includes("1") ||
      fields.get("aof_last_bgrewrite_status") === "err",
    hasFailedToPersist: [fields.get("rdb_last_bgsave_status"), fields.get("aof_last_write_status")].includes(
      "err",
    ),
    hasFailedWrites: failedWrites > 0,
    failedWrites,
    backlogStart: hasWholeBacklog ? (numberOf(fields, "repl_backlog_first_byte_offset") ?? null) : null,
    priority: numberOf(fields, "slave_priority") ?? PRIORITY_DEFAULT,
    goodReplicas: numberOf(fields, "min_slaves_good_slaves") ?? null,
    isWritableReplica: fields.get("slave_read_only") === "0",
  };
}

function roleOf(fields: InfoLookup, source: string): ServerStatus["role"] {
  const mode = fields.get("redis_mode") ?? fields.get("server_mode") ?? "standalone";
  if (mode !== "standalone") return "other";
  if (source !== "") return source === FENCE_ADDR ? "fenced" : "replica";
  return fields.get("role") === "master" ? "primary" : "other";
}

/** Identifies the dataset of a fenced server: it changes with a restart, a promotion or a sync. */
export function datasetId({ runId, replicationId, offset }: ServerStatus): string {
  return `${runId}/${replicationId}/${offset}`;
}

/** Whether the server has an AOF with writes, even if they have left no key. */
export function hasLoadedAof({ hasAof, keys, aofBytes }: ServerStatus): boolean {
  return hasAof && (keys > 0 || aofBytes > NEW_AOF_BYTES_MAX);
}
