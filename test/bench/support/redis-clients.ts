/** The clients of the failover benchmark and what they measure. Both sides get exactly these settings. */
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { atEnd } from "../../support/at-end.js";
import { REDIS_PORT, SENTINEL_PORT } from "../../support/redis-hosts.js";
import type { CleanupContext } from "../../support/redis-hosts.js";
import { until } from "../../support/until.js";
import type { RedisSide } from "./redis-sides.js";

export type FailoverSample = {
  /** From the fault to the first `+switch-master` on a surviving host; NaN if there was none. */
  readonly announcedMs: number;
  /** The longest time without an acknowledged write, for ioredis in Sentinel mode. */
  readonly ioredisMs: number;
  /** The same for a client of HAProxy. */
  readonly haproxyMs: number;
  /** Acknowledged writes, of all clients, that the final primary does not have. */
  readonly lostWrites: number;
  /** How long more than one server acknowledged writes. */
  readonly twoPrimariesMs: number;
  /** Failed writes of the Sentinel client and the HAProxy client. A client's own timeout does not count. */
  readonly refusedWrites: number;
  /** How often these two clients lost a working connection. */
  readonly closedConnections: number;
  /** Distinct primary changes that were announced. */
  readonly failovers: number;
};

export type FailoverClients = {
  /** Call immediately before the fault. */
  readonly begin: () => void;
  /** Whether the given hosts have one primary and connected replicas, and both routed clients write. */
  readonly isRecovered: (hosts: readonly number[]) => Promise<boolean>;
  readonly finish: () => Promise<FailoverSample>;
};

const RECONNECT = { retryStrategy: () => 10, maxRetriesPerRequest: 0 };
/** A writer counts as working if it had a write acknowledged within this time. */
const RECENT_MS = 200;
/** The pause between writes, which is also the resolution of an outage. */
const WRITE_EVERY_MS = 10;
const OVERLAP_SAMPLE_MS = 20;

/**
 * One writer uses the Sentinel protocol, one goes through HAProxy, and one stays connected to each server, like a
 * client in the same partition. Each writes up to 100 keys per second. Resolves when the first two are writing.
 */
export async function startClients(context: CleanupContext, side: RedisSide): Promise<FailoverClients> {
  const addresses = side.hosts.map(({ ip }) => ip);
  const open = (client: Redis): Redis => {
    atEnd(context, () => client.disconnect());
    return client.on("error", () => undefined);
  };
  const servers = addresses.map((host) =>
    open(new Redis({ ...RECONNECT, host, port: REDIS_PORT, commandTimeout: 1_000 })),
  );
  const discovering = open(
    new Redis({
      ...RECONNECT,
      name: "cache",
      sentinels: addresses.map((host) => ({ host, port: SENTINEL_PORT })),
      sentinelRetryStrategy: () => 50,
      // Without it ioredis stays connected to a silent primary.
      failoverDetector: true,
      commandTimeout: 1_000,
      sentinelCommandTimeout: 500,
      connectTimeout: 500,
    }),
  );
  // The timeout is longer than HAProxy's own connection attempts.
  const proxied = open(
    new Redis({ ...RECONNECT, host: "127.0.0.1", port: side.proxyPort, commandTimeout: 5_000 }),
  );
  const routed = [new Writer(discovering, "ioredis"), new Writer(proxied, "haproxy")] as const;
  const direct = servers.map((server, host) => new Writer(server, `direct${host}`));
  const writers = [...routed, ...direct];
  for (const writer of writers) atEnd(context, () => writer.stop());

  let [beganMs, announcedMs, twoPrimariesMs, sampledMs] = [Infinity, Number.NaN, 0, performance.now()];
  const announced = new Set<string>();
  for (const host of addresses.slice(1)) {
    const subscriber = open(new Redis({ host, port: SENTINEL_PORT }));
    subscriber.on("message", (_channel, message: string) => {
      if (performance.now() < beganMs) return;
      if (announced.size === 0) announcedMs = performance.now() - beganMs;
      announced.add(message);
    });
    await subscriber.subscribe("+switch-master");
  }
  const sampler = setInterval(() => {
    const nowMs = performance.now();
    if (direct.filter(({ lastMs }) => lastMs > sampledMs).length > 1) twoPrimariesMs += nowMs - sampledMs;
    sampledMs = nowMs;
  }, OVERLAP_SAMPLE_MS);
  atEnd(context, () => clearInterval(sampler));
  await until(() => routed.every(({ written }) => written.length > 50), "both clients write");

  return {
    begin: () => {
      beganMs = performance.now();
      for (const writer of routed) writer.resetCounters();
    },
    isRecovered: async (hosts) => {
      const infos = await Promise.all(
        hosts.map(async (host) => servers[host]?.info("replication").catch(() => "")),
      );
      const count = (text: string): number => infos.filter((info) => info?.includes(text)).length;
      return (
        count("role:master") === 1 &&
        count("master_link_status:up") === hosts.length - 1 &&
        routed.every(({ lastMs }) => performance.now() - lastMs < RECENT_MS)
      );
    },
    finish: async () => {
      const [ioredisMs, haproxyMs] = [routed[0].longestGapMs(), routed[1].longestGapMs()];
      const refusedWrites = routed[0].refused + routed[1].refused;
      const closedConnections = routed[0].closed + routed[1].closed;
      const written = writers.flatMap((writer) => writer.written);
      // Without a primary the loss is unknown, not zero.
      const survivingWrites = await countKeys(discovering, written).catch(() => Number.NaN);
      for (const writer of writers) writer.stop();
      return {
        announcedMs,
        ioredisMs,
        haproxyMs,
        lostWrites: written.length - survivingWrites,
        twoPrimariesMs,
        refusedWrites,
        closedConnections,
        failovers: announced.size,
      };
    },
  };
}

class Writer {
  readonly written: string[] = [];
  /** When the last write was acknowledged. */
  lastMs = performance.now();
  refused = 0;
  closed = 0;
  #gapMs = 0;
  #isStopped = false;

  constructor(client: Redis, prefix: string) {
    // ioredis 6.0 closes for good when a new primary is announced while it is connecting.
    client.on("end", () => {
      if (!this.#isStopped) void client.connect().catch(() => undefined);
    });
    client.on("ready", () => client.once("close", () => this.closed++));
    void this.#write(client, prefix);
  }

  resetCounters(): void {
    this.#gapMs = 0;
    this.refused = 0;
    this.closed = 0;
  }

  longestGapMs(): number {
    return Math.max(this.#gapMs, performance.now() - this.lastMs);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #write(client: Redis, prefix: string): Promise<void> {
    for (let next = 0; !this.#isStopped; next++) {
      const key = `${prefix}-${next}`;
      const reply = await client.set(key, "1").catch((thrown: Error) => thrown.message);
      if (reply === "OK") {
        this.written.push(key);
        this.#gapMs = this.longestGapMs();
        this.lastMs = performance.now();
      } else if (reply !== "Command timed out") this.refused++;
      await delay(WRITE_EVERY_MS);
    }
  }
}

async function countKeys(client: Redis, keys: readonly string[]): Promise<number> {
  let count = 0;
  for (let at = 0; at < keys.length; at += 1_000) count += await client.exists(...keys.slice(at, at + 1_000));
  return count;
}
