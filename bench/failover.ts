/**
 * Measures what happens to writes when a Redis primary fails, with clusterduck and with Redis Sentinel. Each side has three
 * hosts (network namespaces) with one primary and two replicas. Needs root, redis-server and haproxy.
 *
 *     node --import tsx bench/failover.ts [--rounds 3] [--rows kill,power-off] [--down-after 1000] [--in-turns] [--json]
 *     node --import tsx bench/failover.ts --saturate SECONDS
 */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";

import { median, textTable } from "./support/figures.js";
import { startClients } from "./support/redis-clients.js";
import type { FailoverClients, FailoverSample } from "./support/redis-clients.js";
import { REDIS_FAULTS } from "./support/redis-faults.js";
import type { RedisFault } from "./support/redis-faults.js";
import { startRedisHosts, watchWithClusterduck, watchWithSentinels } from "./support/redis-hosts.js";
import type { CleanupContext, RedisHosts, FailoverManager } from "./support/redis-hosts.js";

type Watch = (context: CleanupContext, hosts: RedisHosts) => Promise<FailoverManager>;
type Side = {
  readonly hosts: RedisHosts;
  readonly watcher: FailoverManager;
  readonly clients: FailoverClients;
};
type Result = {
  readonly fault: RedisFault;
  readonly clusterduck: FailoverSample[];
  readonly sentinel: FailoverSample[];
};

/** Lets leases and replication settle after the start, so that the fault hits a steady system. */
const WARM_UP_MS = 2_000;
/** A trial ends when the cluster has been recovered for this long ... */
const STABLE_MS = 1_500;
/** ... or this long after the fault. Sentinel demotes a returned primary after about ten seconds. */
const RECOVERY_MAX_MS = 20_000;
const COLUMNS = {
  announcedMs: "announced ms",
  ioredisMs: "ioredis ms",
  haproxyMs: "HAProxy ms",
  lostWrites: "lost writes",
  twoPrimariesMs: "two primaries ms",
} as const;

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    rows: { type: "string", default: Object.keys(REDIS_FAULTS).join() },
    "down-after": { type: "string", default: "1000" },
    "in-turns": { type: "boolean", default: false },
    saturate: { type: "string" },
    json: { type: "boolean", default: false },
  },
});

if (options.saturate === undefined) await compare(options.rows.split(",").map(faultNamed));
else await saturate(positive("saturate"));

async function compare(faults: readonly RedisFault[]): Promise<void> {
  const rounds = positive("rounds");
  const watches = [watchWithClusterduck, watchWithSentinels(positive("down-after"))];
  // By default both sides get the fault at the same moment: they share the machine's load, and the run takes half as long.
  const groups = options["in-turns"] ? watches.map((watch) => [watch]) : [watches];
  const results: Result[] = [];
  for (const fault of faults) {
    const result: Result = { fault, clusterduck: [], sentinel: [] };
    results.push(result);
    for (let round = 1; round <= rounds; round++) {
      const samples: FailoverSample[] = [];
      for (const group of groups)
        samples.push(...(await withSides(group, fault.leaderHost ?? 1, (side) => measure(side, fault))));
      result.clusterduck.push(...samples.slice(0, 1));
      result.sentinel.push(...samples.slice(1));
      const text = JSON.stringify(samples, (_key, value: unknown) =>
        typeof value === "number" ? Math.round(value) : value,
      );
      process.stderr.write(`${fault.title}, round ${round}: ${text}\n`);
    }
  }
  process.stdout.write(options.json ? `${JSON.stringify(results)}\n` : tableOf(results) + goalsOf(results));
}

/** Saturates every core while a healthy cluster runs. Exits with 1 if the primary changes. */
async function saturate(seconds: number): Promise<void> {
  await withSides([watchWithClusterduck], 1, async ({ clients }, context) => {
    const cores = availableParallelism();
    for (let core = 0; core < cores; core++) {
      // The loop has its own deadline, so that it also ends when this process is killed.
      const loop = `for (const end = Date.now() + ${seconds * 1_000}; Date.now() < end; );`;
      const burner = spawn(process.execPath, ["-e", loop], { stdio: "ignore" });
      context.after(() => burner.kill("SIGKILL"));
    }
    clients.begin();
    await delay(seconds * 1_000);
    const failovers = clients.announcements();
    const { ioredisMs, haproxyMs } = await clients.finish();
    const longestPauseMs = Math.round(Math.max(ioredisMs, haproxyMs));
    const text = `Failovers in ${seconds} s with ${cores} cores saturated: ${failovers}. Longest pause of writes: ${longestPauseMs} ms.`;
    process.stdout.write(
      `${options.json ? JSON.stringify({ seconds, cores, failovers, longestPauseMs }) : text}\n`,
    );
    if (failovers > 0) process.exitCode = 1;
  });
}

/** Starts one side per watch, runs `trial` on all of them concurrently, and removes everything. */
async function withSides<Outcome>(
  watches: readonly Watch[],
  leaderHost: number,
  trial: (side: Side, context: CleanupContext) => Promise<Outcome>,
): Promise<Outcome[]> {
  const folder = mkdtempSync(join(tmpdir(), "duck-failover-"));
  const cleanups: (() => unknown)[] = [
    () => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }),
  ];
  const context: CleanupContext = { after: (cleanup) => void cleanups.push(cleanup) };
  try {
    const unwatched: { readonly watch: Watch; readonly hosts: RedisHosts }[] = [];
    for (const watch of watches)
      unwatched.push({ watch, hosts: await startRedisHosts(context, mkdtempSync(join(folder, "side-"))) });
    const watched = await Promise.all(
      unwatched.map(async ({ watch, hosts }) => ({ hosts, watcher: await watch(context, hosts) })),
    );
    for (const { watcher } of watched) await watcher.moveLeaderTo(leaderHost);
    const sides = await Promise.all(
      watched.map(async ({ hosts, watcher }) => {
        return { hosts, watcher, clients: await startClients(context, hosts.addresses, watcher.proxyPort) };
      }),
    );
    // The random part keeps the fault from always hitting the same phase of the one-second timers.
    await delay(WARM_UP_MS + Math.random() * 1_000);
    return await Promise.all(sides.map((side) => trial(side, context)));
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

async function measure({ hosts, watcher, clients }: Side, fault: RedisFault): Promise<FailoverSample> {
  clients.begin();
  await fault.inject(hosts, watcher);
  const survivors = fault.isPermanent === true ? [1, 2] : [0, 1, 2];
  const deadlineMs = performance.now() + RECOVERY_MAX_MS;
  let unsettledMs = performance.now();
  while (performance.now() < Math.min(deadlineMs, unsettledMs + STABLE_MS)) {
    await delay(100);
    if (!(await clients.isRecovered(survivors))) unsettledMs = performance.now();
  }
  return clients.finish();
}

function tableOf(results: readonly Result[]): string {
  const keys = Object.keys(COLUMNS) as (keyof FailoverSample)[];
  const cell = (samples: readonly FailoverSample[], key: keyof FailoverSample): string => {
    const values = samples.map((sample) => sample[key]).filter((value) => !Number.isNaN(value));
    if (values.length === 0) return "-";
    const partial = values.length < samples.length ? ` in ${values.length} of ${samples.length}` : "";
    return `${median(values).toFixed(0)} (${Math.max(...values).toFixed(0)})${partial}`;
  };
  const rows = results.flatMap(({ fault, clusterduck, sentinel }) => [
    [fault.title, "clusterduck", ...keys.map((key) => cell(clusterduck, key))],
    ["", "Sentinel", ...keys.map((key) => cell(sentinel, key))],
  ]);
  return textTable(["median (worst)", "", ...Object.values(COLUMNS)], rows);
}

function goalsOf(results: readonly Result[]): string {
  const rows = results.flatMap(({ fault: { title, goals }, clusterduck, sentinel }) => {
    if (goals === undefined) return [];
    // A round without an announcement counts as the slowest one.
    const of = (samples: readonly FailoverSample[], key: keyof FailoverSample): number =>
      median(samples.map((sample) => (Number.isNaN(sample[key]) ? Infinity : sample[key])));
    const ratio = (key: keyof FailoverSample): number => of(clusterduck, key) / of(sentinel, key);
    const row = (what: string, value: number, goal: number, digits: number): string[] => [
      `${title}: ${what}`,
      value.toFixed(digits),
      goal.toFixed(digits),
      value <= goal ? "met" : "missed",
    ];
    return [
      row("announced, ms", of(clusterduck, "announcedMs"), goals.announcedMs, 0),
      row("ioredis, ratio to Sentinel", ratio("ioredisMs"), goals.ioredisRatio, 2),
      row("HAProxy, ratio to Sentinel", ratio("haproxyMs"), goals.haproxyRatio, 2),
    ];
  });
  return rows.length === 0 ? "" : `\n${textTable(["goal", "median", "at most", ""], rows)}`;
}

function faultNamed(name: string): RedisFault {
  const fault = Object.hasOwn(REDIS_FAULTS, name) ? REDIS_FAULTS[name] : undefined;
  if (fault !== undefined) return fault;
  throw new Error(`--rows has "${name}": expected some of ${Object.keys(REDIS_FAULTS).join(", ")}`);
}

function positive(name: "rounds" | "down-after" | "saturate"): number {
  const value = Number(options[name]);
  if (Number.isInteger(value) && value > 0) return value;
  throw new Error(`--${name} is "${options[name]}": expected a whole number above 0`);
}
