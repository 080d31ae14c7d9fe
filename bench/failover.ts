/**
 * What becomes of writes when a Redis primary goes: clusterduck beside Redis Sentinel, in turns, on three hosts of their own
 * with one primary and two replicas. One writer follows whoever is announced (ioredis in its Sentinel mode), and one stays at
 * each server, as clients do that are cut off together with it, and one writes through HAProxy: each some 1,000 keys a second while it may.
 * `node --import tsx bench/failover.ts [--rounds 3] [--events 2]`: only the first so many. Needs root (network namespaces), redis-server and haproxy.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { until } from "../test/support/until.js";
import { median, readOptions, textTable } from "./support/figures.js";
import {
  REDIS_PORT,
  SENTINEL_PORT,
  startRedisHosts,
  watchWithClusterduck,
  watchWithSentinels,
} from "./support/redis-hosts.js";
import type { RedisHosts, Watcher } from "./support/redis-hosts.js";

const { rounds, events } = readOptions(process.argv.slice(2), { rounds: 3, events: Infinity }).numbers;

const WATCHERS = {
  clusterduck: watchWithClusterduck,
  "Redis Sentinel, 1000 ms": watchWithSentinels(1_000),
  "Redis Sentinel, 300 ms": watchWithSentinels(300),
};
/** How long a host is frozen or cut off. Milliseconds. */
const AWAY_MS = 20_000;
/** Sentinel has an old primary follow some ten seconds after it is back, and what that took alone is gone then. */
const SETTLED_MS = 15_000;

const EVENTS: Readonly<Record<string, (hosts: RedisHosts, watcher: Watcher) => Promise<unknown>>> = {
  "kill -9": async (hosts) => hosts.signal(0, "SIGKILL"),
  "planned change": (_hosts, { promote }) => promote(),
  "frozen for 20 s": async (hosts) => {
    hosts.signal(0, "SIGSTOP");
    await delay(AWAY_MS);
    hosts.signal(0, "SIGCONT");
  },
  "host cut off for 20 s": async (hosts) => {
    await hosts.cutOff(0);
    await delay(AWAY_MS);
    await hosts.heal();
  },
  "restarted without data": async (hosts) => {
    hosts.signal(0, "SIGKILL");
    await hosts.restart(0);
  },
  "the same, told to wait for its role": async (hosts) => {
    hosts.signal(0, "SIGKILL");
    await hosts.restart(0, "--replicaof", "127.0.0.1", "0");
  },
};

type Sample = {
  readonly gapMs: number;
  readonly proxiedGapMs: number;
  readonly lost: number;
  readonly twoMs: number;
};

const rows: string[][] = [];
for (const [event, happen] of Object.entries(EVENTS).slice(0, events)) {
  const samples = new Map<string, Sample[]>(Object.keys(WATCHERS).map((name) => [name, []]));
  for (let round = 0; round < rounds; round++)
    for (const [name, watch] of Object.entries(WATCHERS)) samples.get(name)?.push(await play(watch, happen));
  for (const [name, all] of samples) {
    const of = (pick: (sample: Sample) => number): string[] => {
      const values = all.map(pick);
      return [median(values).toFixed(0), Math.max(...values).toFixed(0)];
    };
    const row = [
      event,
      name,
      ...of((each) => each.gapMs),
      ...of((each) => each.proxiedGapMs),
      ...of((each) => each.lost),
      ...of((each) => each.twoMs),
    ];
    process.stderr.write(`${row.join("  ")}\n`);
    rows.push(row);
  }
}
process.stdout.write(
  textTable(
    [
      "event",
      "watched by",
      "no writes ms",
      "worst",
      "through HAProxy",
      "worst",
      "lost writes",
      "worst",
      "two primaries ms",
      "worst",
    ],
    rows,
  ),
);

async function play(
  watch: (context: { after: (ending: () => unknown) => void }, hosts: RedisHosts) => Promise<Watcher>,
  happen: (hosts: RedisHosts, watcher: Watcher) => Promise<unknown>,
): Promise<Sample> {
  const folder = mkdtempSync(join(tmpdir(), "duck-failover-"));
  const endings: (() => unknown)[] = [() => rmSync(folder, { recursive: true, force: true, maxRetries: 20 })];
  const context = { after: (ending: () => unknown) => void endings.push(ending) };
  try {
    const hosts = await startRedisHosts(context, folder);
    const watcher = await watch(context, hosts);
    const following = new Redis({
      ...{ name: "cache", sentinels: hosts.addresses.map((host) => ({ host, port: SENTINEL_PORT })) },
      ...{ sentinelRetryStrategy: () => 50, retryStrategy: () => 10, maxRetriesPerRequest: 0 },
      // Or it stays with a server that stands still.
      failoverDetector: true,
      ...{ commandTimeout: 1_000, sentinelCommandTimeout: 500, connectTimeout: 500 },
    });
    const staying = hosts.addresses.map(
      (host) =>
        new Redis({
          host,
          port: REDIS_PORT,
          retryStrategy: () => 10,
          maxRetriesPerRequest: 0,
          commandTimeout: 1_000,
        }),
    );
    const proxied = new Redis({
      ...{ host: "127.0.0.1", port: watcher.proxyPort, retryStrategy: () => 10, maxRetriesPerRequest: 0 },
      // Longer than HAProxy tries.
      commandTimeout: 5_000,
    });
    const writers = [following, proxied, ...staying].map((client, at) => startWriter(client, `w${at}`));
    const [follower, throughProxy, ...others] = writers;
    endings.push(() => Promise.all(writers.map((writer) => writer.stop())));
    for (const writer of [follower, throughProxy]) {
      await until(() => (writer?.written.length ?? 0) > 500, "writes");
      writer?.forgetGaps();
    }
    const two = watchForTwo(others);
    await happen(hosts, watcher);
    await delay(SETTLED_MS);
    const twoMs = two.stop();
    const written = writers.flatMap((writer) => writer.written);
    const [gapMs, proxiedGapMs] = [follower, throughProxy].map((writer) => writer?.longestGapMs() ?? 0);
    // Where it has an end: a cluster in which nobody leads any more takes no writes at all.
    const found = await countOf(following, written).catch(() => 0);
    return { gapMs: gapMs ?? 0, proxiedGapMs: proxiedGapMs ?? 0, lost: written.length - found, twoMs };
  } finally {
    for (const ending of endings.reverse()) await ending();
  }
}

type Writer = {
  readonly written: readonly string[];
  readonly lastMs: () => number;
  readonly forgetGaps: () => void;
  readonly longestGapMs: () => number;
  readonly stop: () => Promise<void>;
};

function startWriter(client: Redis, prefix: string): Writer {
  client.on("error", () => undefined);
  const written: string[] = [];
  let [lastMs, gapMs, isOver] = [performance.now(), 0, false];
  // ioredis 6.0 ends for good when it hears of another primary while it is connecting.
  client.on("end", () => {
    if (!isOver) void client.connect().catch(() => undefined);
  });
  const writing = (async () => {
    for (let next = 0; !isOver; next++) {
      const key = `${prefix}-${next}`;
      const isWritten = await client.set(key, "1").then(
        () => true,
        () => false,
      );
      if (isWritten) {
        written.push(key);
        gapMs = Math.max(gapMs, performance.now() - lastMs);
        lastMs = performance.now();
      }
      await delay(1);
    }
  })();
  return {
    written,
    lastMs: () => lastMs,
    forgetGaps: () => (gapMs = 0),
    longestGapMs: () => Math.max(gapMs, performance.now() - lastMs),
    stop: async () => {
      isOver = true;
      client.disconnect();
      await writing;
    },
  };
}

/** For how long more than one server took writes. */
function watchForTwo(writers: readonly Writer[]): { readonly stop: () => number } {
  let [twoMs, beforeMs] = [0, performance.now()];
  const timer = setInterval(() => {
    const nowMs = performance.now();
    const taking = writers.filter((writer) => writer.lastMs() > beforeMs).length;
    if (taking > 1) twoMs += nowMs - beforeMs;
    beforeMs = nowMs;
  }, 20);
  return {
    stop: () => {
      clearInterval(timer);
      return twoMs;
    },
  };
}

async function countOf(client: Redis, keys: readonly string[]): Promise<number> {
  let count = 0;
  for (let at = 0; at < keys.length; at += 1_000) count += await client.exists(...keys.slice(at, at + 1_000));
  return count;
}
