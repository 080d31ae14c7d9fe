/** The replies to INFO and ROLE. Source: `genRedisInfoString` and `roleCommand` in Redis 7.0. */
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { WRITE_BYTES } from "./redis-replication.js";
import type { ReplicationHost } from "./redis-replication.js";

export interface InfoSource extends ReplicationHost {
  readonly version: string;
  readonly run: number;
  readonly keys: number;
  readonly goodReplicas: number;
  readonly runId: string;
  readonly startedMs: number;
  readonly stats: { commands: number; protocolErrors: number; roleCommands: number };
  readonly hasErrorStats: boolean;
  readonly isShuttingDown: boolean;
  readonly config: ReadonlyMap<string, string>;
}

const EMPTY_SERVER_BYTES = 900_000;
const EMPTY_AOF_BYTES = 88;

const SECTIONS: Readonly<Record<string, (redis: InfoSource) => readonly string[]>> = {
  Server: (redis) => [
    `redis_version:${redis.version}`,
    "redis_mode:standalone",
    `process_id:${1_000 + redis.run}`,
    `run_id:${redis.runId}`,
    `uptime_in_seconds:${secondsSince(redis, redis.startedMs)}`,
    ...(redis.isShuttingDown ? ["shutdown_in_milliseconds:10000"] : []),
  ],
  Memory: (redis) => [`used_memory:${EMPTY_SERVER_BYTES + keyCount(redis) * WRITE_BYTES}`],
  Persistence: ({ isLoading, disk, entries }) => [
    `loading:${Number(isLoading)}`,
    "rdb_last_bgsave_status:ok",
    `aof_enabled:${Number(disk.hasAof)}`,
    "aof_last_write_status:ok",
    ...(disk.hasAof ? [`aof_current_size:${EMPTY_AOF_BYTES + entries.length * WRITE_BYTES}`] : []),
  ],
  Stats: ({ stats, hasErrorStats }) => [
    `total_commands_processed:${stats.commands}`,
    ...(hasErrorStats ? [`total_error_replies:${stats.protocolErrors}`] : []),
  ],
  Replication: replicationFields,
  Errorstats: ({ stats, hasErrorStats }) =>
    hasErrorStats && stats.protocolErrors > 0 ? [`errorstat_NOPROTO:count=${stats.protocolErrors}`] : [],
  Keyspace: (redis) => (keyCount(redis) === 0 ? [] : [`db0:keys=${keyCount(redis)},expires=0,avg_ttl=0`]),
};
const SECTION_LIST = Object.entries(SECTIONS);

/** @param sections Lower-case section names. Empty means all sections. */
export function infoReply(redis: InfoSource, sections: readonly string[]): string {
  if (sections.includes("commandstats"))
    return `# Commandstats\r\ncmdstat_replicaof:calls=${redis.stats.roleCommands},failed_calls=0\r\n`;
  const isAll = sections.length === 0 || sections.some((name) => /^(default|all|everything)$/.test(name));
  let reply = "";
  for (const [name, fields] of SECTION_LIST)
    if (isAll || sections.includes(name.toLowerCase()))
      reply += `# ${name}\r\n${fields(redis).join("\r\n")}\r\n`;
  return reply;
}

export function roleReply({ replication }: InfoSource): RedisReply {
  const { primary, link, offset, replicas } = replication;
  if (primary === null) {
    const online = replicas.filter(({ state }) => state === "online");
    const rows = online.map(({ replica, ackOffset }) => [...replica.server.addr.split(":"), `${ackOffset}`]);
    return ["master", offset, rows];
  }
  const [host = "", port = ""] = primary.split(":");
  return ["slave", host, Number(port), link, link === "connected" ? offset : -1];
}

function replicationFields(redis: InfoSource): readonly string[] {
  const { primary, replicas, id, previousId, offset, secondOffset, backlog } = redis.replication;
  return [
    ...(primary === null ? ["role:master"] : replicaFields(redis, primary)),
    `connected_slaves:${replicas.length}`,
    ...(Number(redis.config.get("min-replicas-to-write")) > 0
      ? [`min_slaves_good_slaves:${redis.goodReplicas}`]
      : []),
    ...replicas.map(({ replica, state, ackOffset, ackMs }, index) => {
      const [ip, port] = replica.server.addr.split(":");
      const lag = state === "online" ? secondsSince(redis, ackMs) : 0;
      return `slave${index}:ip=${ip},port=${port},state=${state},offset=${ackOffset},lag=${lag}`;
    }),
    `master_replid:${id}`,
    `master_replid2:${previousId}`,
    `master_repl_offset:${offset}`,
    `second_repl_offset:${secondOffset}`,
    `repl_backlog_active:${Number(backlog !== null)}`,
  ];
}

function replicaFields(redis: InfoSource, primary: string): readonly string[] {
  const { link, hasPosition, offset, linkDownSinceMs, lastIoMs } = redis.replication;
  const [host, port] = primary.split(":");
  const isUp = link === "connected";
  const downSeconds = linkDownSinceMs === null ? -1 : secondsSince(redis, linkDownSinceMs);
  return [
    "role:slave",
    `master_host:${host}`,
    `master_port:${port}`,
    `master_link_status:${isUp ? "up" : "down"}`,
    `master_last_io_seconds_ago:${isUp ? secondsSince(redis, lastIoMs) : -1}`,
    `master_sync_in_progress:${Number(link === "sync")}`,
    `slave_repl_offset:${hasPosition ? offset : 1}`,
    ...(isUp ? [] : [`master_link_down_since_seconds:${downSeconds}`]),
    `slave_priority:${redis.config.get("replica-priority") ?? 100}`,
    "slave_read_only:1",
  ];
}

/** A loading server reports the keys that it has read so far. */
function keyCount({ keys, isLoading }: InfoSource): number {
  return isLoading ? Math.floor(keys / 2) : keys;
}

/** Redis subtracts whole Unix seconds. */
function secondsSince({ nowMs }: InfoSource, sinceMs: number): number {
  return Math.floor(nowMs / 1_000) - Math.floor(sinceMs / 1_000);
}
