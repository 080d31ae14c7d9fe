/**
 * Measures what failures and harmless faults do to Redis writes, with clusterduck and with Redis Sentinel. Each side has
 * three hosts (network namespaces) with one primary and two replicas. Needs root, redis-server and haproxy.
 *
 *     node --import tsx test/bench/failover.ts [--rounds 3] [--rows kill,harmless] [--down-after 1000,5000] [--parallel 1] [--in-turns] [--json]
 */
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";

import { withCleanup } from "../support/at-end.js";
import type { CleanupContext } from "../support/redis-hosts.js";
import { watchCpuLoad } from "./support/cpu-load.js";
import { failoverReport } from "./support/failover-report.js";
import type { FailoverResult } from "./support/failover-report.js";
import { startClients } from "./support/redis-clients.js";
import type { FailoverClients, FailoverSample } from "./support/redis-clients.js";
import { REDIS_FAULTS } from "./support/redis-faults.js";
import type { RedisFault } from "./support/redis-faults.js";
import { startClusterduckSide, startSentinelSide } from "./support/redis-sides.js";
import type { RedisSide } from "./support/redis-sides.js";

const SIDES = { clusterduck: startClusterduckSide, sentinel: startSentinelSide };
type Trial = { readonly result: FailoverResult; readonly name: keyof typeof SIDES; readonly delayMs: number };

/** Lets leases and replication settle after the start, so that the fault hits a steady system. */
const WARM_UP_MS = 2_000;
/** Separates the faults of parallel trials, so that their failovers do not all compete for the CPUs. */
const STAGGER_MS = 700;
/** A trial ends when the cluster has been recovered for this long ... */
const STABLE_MS = 1_500;
/** ... or this long after the fault. Sentinel demotes a returned primary after about ten seconds. */
const RECOVERY_MAX_MS = 20_000;
/** A harmless fault is watched for this long beyond `down_after`, because a needless fence or failover comes late. */
const AFTERMATH_MS = 4_000;

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    rows: { type: "string", default: "failures,harmless" },
    "down-after": { type: "string", default: "1000,5000" },
    parallel: { type: "string", default: "1" },
    "in-turns": { type: "boolean", default: false },
    json: { type: "boolean", default: false },
  },
});
const [rounds, parallel] = [positive("rounds", options.rounds), positive("parallel", options.parallel)];
const downAftersMs = options["down-after"].split(",").map((text) => positive("down-after", text));
const results = [...new Set(options.rows.split(",").flatMap(faultsNamed))].flatMap((fault) =>
  downAftersMs.map((downAfterMs): FailoverResult => ({ fault, downAfterMs, clusterduck: [], sentinel: [] })),
);

const queue = results.flatMap((result) => Array.from({ length: rounds }, () => result));
while (queue.length > 0) {
  // The random part keeps the fault from always hitting the same phase of the one-second timers.
  const firstMs = WARM_UP_MS + Math.random() * 1_000;
  const batch = queue.splice(0, parallel);
  const sides = (["clusterduck", "sentinel"] as const).map((name) =>
    batch.map((result, at): Trial => ({ result, name, delayMs: firstMs + at * STAGGER_MS })),
  );
  // By default both sides get the fault at the same moment, so they share the machine's load.
  for (const trials of options["in-turns"] ? sides : [sides.flat()])
    await withCleanup((context) => runTrials(context, trials));
}
process.stdout.write(options.json ? `${JSON.stringify(results)}\n` : failoverReport(results, rounds));

/** Each step ends for all trials before the next begins, so that no start-up disturbs a measurement. */
async function runTrials(context: CleanupContext, trials: readonly Trial[]): Promise<void> {
  const started = await step(trials, async ({ name, result }) => ({
    side: await SIDES[name](context, result.downAfterMs),
  }));
  const writing = await step(started, async ({ side, result: { fault } }) => {
    await side.moveLeaderTo(side.hosts[fault.leaderHost ?? 1]);
    if (fault.isReplicaDown) await side.loseReplica();
    return { clients: await startClients(context, side) };
  });
  const cpuPercent = watchCpuLoad();
  const measured = await step(writing, async ({ side, clients, result, delayMs }) => {
    await delay(delayMs);
    if (!(await side.hosts[0].isWritable())) throw new Error("The primary was lost before the fault");
    return { sample: await measure(side, clients, result) };
  });
  for (const trial of measured) {
    trial.result[trial.name].push(trial.sample);
    const figures = Object.entries(trial.sample).map(([key, value]) => `${key}=${Math.round(value)}`);
    log(trial, figures.join(" "));
  }
  process.stderr.write(`The CPUs were ${cpuPercent()}% busy. ${Math.round(process.uptime())} s so far.\n`);
}

/** Adds the outcome of `run` to each trial. A trial that fails is reported and left out, and the exit code becomes 1. */
async function step<Before extends Trial, Added>(
  trials: readonly Before[],
  run: (trial: Before) => Promise<Added>,
): Promise<(Before & Added)[]> {
  const outcomes = trials.map(async (trial) => {
    try {
      return [{ ...trial, ...(await run(trial)) }];
    } catch (thrown) {
      log(trial, `not measured: ${String(thrown)}`);
      process.exitCode = 1;
      return [];
    }
  });
  return (await Promise.all(outcomes)).flat();
}

async function measure(
  side: RedisSide,
  clients: FailoverClients,
  { fault, downAfterMs }: FailoverResult,
): Promise<FailoverSample> {
  clients.begin();
  await Promise.all([fault.inject(side), delay(fault.isHarmless ? downAfterMs + AFTERMATH_MS : 0)]);
  const survivors = (fault.isReplicaDown ? [0, 1] : [0, 1, 2]).filter((host) => host !== fault.lostHost);
  const deadlineMs = performance.now() + RECOVERY_MAX_MS;
  let unsettledMs = performance.now();
  while (performance.now() < Math.min(deadlineMs, unsettledMs + STABLE_MS)) {
    await delay(100);
    if (!(await clients.isRecovered(survivors))) unsettledMs = performance.now();
  }
  return clients.finish();
}

function log({ result, name }: Trial, text: string): void {
  process.stderr.write(`${result.fault.title}, down_after ${result.downAfterMs} ms, ${name}: ${text}\n`);
}

function faultsNamed(name: string): readonly RedisFault[] {
  const all = Object.values(REDIS_FAULTS).filter(({ needsValkey }) => !needsValkey);
  const groups = new Map<string, readonly RedisFault[]>([
    ["failures", all.filter(({ isHarmless }) => !isHarmless)],
    ["harmless", all.filter(({ isHarmless }) => isHarmless)],
    ["ratios", all.filter(({ ratiosMax }) => ratiosMax !== undefined)],
    ...Object.entries(REDIS_FAULTS).map(([key, fault]) => [key, [fault]] as const),
  ]);
  const faults = groups.get(name);
  if (faults !== undefined) return faults;
  throw new Error(`--rows has "${name}": expected some of ${[...groups.keys()].join(", ")}`);
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  throw new Error(`--${name} has "${text}": expected a whole number above 0`);
}
