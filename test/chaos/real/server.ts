/** The Redis or Valkey server of one host: its configuration, its process and its files. */
import {
  existsSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { REDIS_PORT } from "../../support/redis-hosts.js";
import type { RedisHost } from "../../support/redis-hosts.js";
import { MIN_REPLICAS_LAG_MS, SAVE_EVERY_MS } from "../schedule.js";
import type { Setup } from "../schedule.js";
import { WRITES_KEY } from "./client.js";

/** With the delay per key, a snapshot or a full sync takes about a second. */
const BALLAST = { keys: 2_000, saveDelayUs: 400 };
const BACKLOG_BYTES = 2 ** 18;
const FILL_SCRIPT = `for i = 1, ${BALLAST.keys} do
  redis.call("SET", "ballast:" .. i, redis.sha1hex(i) .. redis.sha1hex(-i) .. redis.sha1hex(i / 3))
end`;
/** Redis frees its backlog in blocks, so one large value would stay in it. */
const BURST_SCRIPT = `local value = string.rep("x", ${BACKLOG_BYTES / 16})
for i = 1, 64 do redis.call("SET", "burst", value) end
redis.call("DEL", "burst")`;
/** A TTL of 0 deletes the key. */
const EXPIRE_SCRIPT = `for _, key in ipairs(redis.call("KEYS", "*:*")) do redis.call("PEXPIRE", key, ARGV[1]) end`;
const AOF_FOLDER = "appendonlydir";

export class RealServer {
  readonly host: RedisHost;
  readonly #setup: Setup;
  /** The sizes of the AOF files at the last `sync`. */
  #synced = new Map<string, number>();

  /** @param source The server that it replicates from at first. */
  constructor(host: RedisHost, setup: Setup, source: RedisHost | undefined) {
    const { persistence, disklessLoad, syncDelayMs } = setup;
    this.host = host;
    this.#setup = setup;
    const lines = [
      `port ${REDIS_PORT}`,
      "protected-mode no",
      `dir ${host.folder}`,
      `unixsocket ${join(host.folder, "redis.sock")}`,
      `logfile ${join(host.folder, "redis.log")}`,
      `save ${persistence === "rdb" ? `${SAVE_EVERY_MS / 1_000} 1` : '""'}`,
      `appendonly ${persistence.startsWith("aof") ? "yes" : "no"}`,
      `appendfsync ${persistence === "aof-always" ? "always" : "everysec"}`,
      `repl-diskless-load ${disklessLoad}`,
      `repl-diskless-sync-delay ${syncDelayMs / 1_000}`,
      `repl-backlog-size ${BACKLOG_BYTES}`,
      `rdb-key-save-delay ${BALLAST.saveDelayUs}`,
      // A server responds while it loads, as it would with a large dataset.
      "loading-process-events-interval-bytes 4096",
      ...(setup.needsReplica
        ? ["min-replicas-to-write 1", `min-replicas-max-lag ${MIN_REPLICAS_LAG_MS / 1_000}`]
        : []),
      ...(source === undefined ? [] : [`replicaof ${source.ip} ${REDIS_PORT}`]),
    ];
    writeFileSync(join(host.folder, "redis.conf"), `${lines.join("\n")}\n`);
  }

  launch({ isFenced = this.#setup.startsFenced, isWiped = false }): void {
    const { folder } = this.host;
    if (isWiped)
      for (const name of ["dump.rdb", AOF_FOLDER])
        rmSync(join(folder, name), { recursive: true, force: true });
    const fence = isFenced ? ["--replicaof", "127.0.0.1", "0"] : [];
    const command = [`${this.#setup.server}-server`, join(folder, "redis.conf"), ...fence];
    this.host.installCommand("redis", command, { isGroup: true });
  }

  async fill(): Promise<void> {
    const reply = await this.host.call("EVAL", FILL_SCRIPT, "0");
    if (reply instanceof Error) throw new Error(`Cannot fill ${this.host.name}: ${reply.message}`);
  }

  /** Does nothing if the server is down or is not a primary. */
  async overflowReplicas(): Promise<void> {
    const client = this.host.connect();
    await client
      .multi()
      .call("CLIENT", "KILL", "TYPE", "replica")
      .eval(BURST_SCRIPT, 0)
      .exec()
      .catch(() => undefined);
    client.disconnect();
  }

  /** Spares the list of writes. Does nothing if the server is down or is not a primary. */
  async expireKeys(ttlMs: number): Promise<void> {
    await this.host.call("EVAL", EXPIRE_SCRIPT, "0", String(ttlMs));
  }

  /** Call once per second. With `appendfsync everysec`, this much of the AOF survives a power loss. */
  sync(): void {
    this.#synced = this.#aofSizes();
  }

  /**
   * Call when the process is gone. Redis syncs a snapshot or an AOF base file before it renames it.
   * @param awaited The writes that `WAITAOF` was sent for. The lab cannot see Redis's own fsync, so it keeps them all.
   */
  loseUnsyncedData(awaited: ReadonlySet<number> = new Set()): void {
    if (this.#setup.persistence !== "aof-everysec") return;
    for (const [file, size] of this.#aofSizes())
      truncateSync(file, Math.min(size, Math.max(this.#synced.get(file) ?? 0, endOfLast(file, awaited))));
  }

  #aofSizes(): Map<string, number> {
    const folder = join(this.host.folder, AOF_FOLDER);
    const files = (existsSync(folder) ? readdirSync(folder) : []).filter((name) =>
      name.endsWith(".incr.aof"),
    );
    return new Map(
      files.map((name) => [
        join(folder, name),
        statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0,
      ]),
    );
  }
}

/** The size of an AOF file up to the last of these writes. */
function endOfLast(file: string, writes: ReadonlySet<number>): number {
  if (writes.size === 0) return 0;
  const appends = readFileSync(file, "latin1").matchAll(
    new RegExp(`${WRITES_KEY}\r\n\\$\\d+\r\n(\\d+)\r\n`, "g"),
  );
  const last = [...appends].findLast(([, id]) => writes.has(Number(id)));
  return last === undefined ? 0 : last.index + last[0].length;
}
