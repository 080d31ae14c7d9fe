/** One fault on three new hosts while every library writes. The first host has the primary and the first Sentinel address. */
import { setTimeout as delay } from "node:timers/promises";

import { withCleanup } from "../../support/at-end.js";
import { manageHosts } from "../../support/managed-hosts.js";
import { SENTINEL_PORT, startRedisHosts } from "../../support/redis-hosts.js";
import type { CleanupContext, RedisHost, RedisHosts } from "../../support/redis-hosts.js";
import { installSentinels } from "../../support/sentinel-hosts.js";
import { until } from "../../support/until.js";
import { LIBRARIES, startLibrary } from "./libraries.js";
import type { LibraryRun } from "./libraries.js";

const DOWN_AFTER_MS = 5_000;
/** Counted from the end of the fault. The keepalive of node-redis needs 40 s to notice a lost host. */
const PATIENCE_MS = 60_000;
/** A client has recovered if it ends the trial with this much time without an outage. */
const STEADY_MS = 4_000;
const OUTAGE_MIN_MS = 2_000;

type Side = {
  readonly switchOver: () => Promise<unknown>;
  /** The options with which that side's manual starts Redis. */
  readonly redisOptions: readonly string[];
};

export const SIDES = {
  clusterduck: async (context, lab) => {
    const policy = { down_after: `${DOWN_AFTER_MS}ms` };
    // Linux shares the CPU between sessions, so the clients do not starve the daemons.
    const { duckctl } = await manageHosts(context, lab, { policy, wrapper: ["setsid"] });
    return {
      switchOver: () => duckctl("nodes", "promote", "cache", lab.hosts[1].addr),
      redisOptions: ["--replicaof", "127.0.0.1", "0"],
    };
  },
  Sentinel: async (context, { hosts }) => {
    const [primary, ...replicas] = hosts;
    // With the default of three minutes, Sentinel would not repeat a split election within the trial.
    const settings = ["sentinel failover-timeout cache 10000"];
    const options = { hosts, primary, replicas, downAfterMs: DOWN_AFTER_MS, settings };
    const { sentinels } = await installSentinels(context, options);
    return { switchOver: async () => sentinels[1]?.call("SENTINEL", "FAILOVER", "cache"), redisOptions: [] };
  },
} satisfies Record<string, (context: CleanupContext, lab: RedisHosts) => Promise<Side>>;

export const CLIENT_FAULTS: Readonly<Record<string, (lab: RedisHosts, side: Side) => Promise<unknown>>> = {
  crash: ({ hosts: [primary] }) => primary.stop("SIGKILL", "redis"),
  restart: async ({ hosts: [primary] }, { redisOptions }) => {
    await primary.stop("SIGKILL", "redis");
    await delay(100);
    await primary.startRedis(...redisOptions);
  },
  switchover: async ({ hosts: [, ...replicas] }, { switchOver }) => {
    await switchOver();
    await until(() => solePrimary(replicas), "a replica is promoted");
  },
  "lost-host": ({ hosts: [primary] }) => primary.powerOff(),
  partition: async ({ hosts: [primary], partition, heal }) => {
    await partition(primary);
    await delay(3 * DOWN_AFTER_MS);
    await heal();
  },
};

export type ClientOutcome = {
  readonly library: string;
  readonly hasRecovered: boolean;
  /** The longest time after the fault without a write that the final primary has. */
  readonly outageMs: number;
  readonly lostWrites: number;
  readonly lastError: string;
};

export function runClientTrial(fault: string, name: keyof typeof SIDES): Promise<readonly ClientOutcome[]> {
  return withCleanup(async (context) => {
    const lab = await startRedisHosts(context);
    const side = await SIDES[name](context, lab);
    const sentinels = lab.hosts.map(({ ip }) => `${ip}:${SENTINEL_PORT}`);
    const runs: LibraryRun[] = [];
    // They start in turn, because a burst of CPU load would disturb the other trials.
    for (const library of Object.keys(LIBRARIES)) {
      const run = startLibrary(context, library, sentinels);
      runs.push(run);
      await until(() => run.acknowledged.length > 0 || run.lastError() !== "", `${library} has started`);
    }
    await delay(1_000);
    const faultMs = performance.now();
    await CLIENT_FAULTS[fault]?.(lab, side);
    const limitMs = performance.now() + PATIENCE_MS;
    await delay(STEADY_MS);
    for (;;) {
      await delay(1_000);
      const primary = await solePrimary(lab.hosts);
      const endMs = performance.now();
      const listed = await primary?.call("KEYS", "*");
      const keys = new Set<string>(Array.isArray(listed) ? listed : []);
      const outcomes = runs.map((run) => outcomeOf(run, keys, { faultMs, endMs }));
      if (endMs > limitMs || outcomes.every(({ hasRecovered }) => hasRecovered)) return outcomes;
    }
  });
}

function outcomeOf(
  run: LibraryRun,
  keys: ReadonlySet<string>,
  { faultMs, endMs }: { readonly faultMs: number; readonly endMs: number },
): ClientOutcome {
  const acknowledged = run.acknowledged.filter(({ atMs }) => atMs < endMs);
  const keptMs = acknowledged.filter(({ key }) => keys.has(key)).map(({ atMs }) => atMs);
  const gaps = [...keptMs.filter((atMs) => atMs > faultMs), endMs].map((untilMs, at, all) => ({
    untilMs,
    lengthMs: untilMs - (all[at - 1] ?? faultMs),
  }));
  return {
    library: run.name,
    hasRecovered: gaps.every(
      ({ untilMs, lengthMs }) => lengthMs < OUTAGE_MIN_MS || untilMs < endMs - STEADY_MS,
    ),
    outageMs: Math.max(...gaps.map(({ lengthMs }) => lengthMs)),
    lostWrites: acknowledged.length - keptMs.length,
    lastError: run.lastError(),
  };
}

async function solePrimary(hosts: readonly RedisHost[]): Promise<RedisHost | null> {
  const roles = await Promise.all(hosts.map((host) => host.info("role")));
  const [primary = null, ...others] = hosts.filter((_host, at) => roles[at] === "master");
  return others.length === 0 ? primary : null;
}
