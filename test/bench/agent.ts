/**
 * Measures the agent's CPU, memory and scheduling lateness. HAProxy's built-in checks and a minimal Node program check the
 * same services at the same time.
 * Run `npm run build`, then: node --import tsx test/bench/agent.ts [--redis 1000] [--http 1000] [--warm 15] [--seconds 30]
 * [--rounds 5] [--together 1] [--alone 1] [--first 1] [--baseline CHECKOUT] [--json]
 * `--together 1` runs the rounds side by side, for an idle agent: `--redis 2 --http 2 --together 1`.
 * `--seconds` should be a multiple of 30, because every 30th check also opens a new connection.
 * `--alone 1` reserves the first CPU for the measured processes; start the benchmark with `taskset -c 1`.
 * `--first 1` gives them real-time priority instead, for a busy machine. Both need root.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { startCheckTargets } from "./support/check-targets.js";
import { startAgentChecker, startHaproxyChecker, startMinimalChecker } from "./support/checkers.js";
import type { Checker } from "./support/checkers.js";
import { median, readComparison, rounded, textTable } from "./support/figures.js";
import type { Build } from "./support/figures.js";
import { exactCpuMs, loadAverage, usageOf } from "./support/process-usage.js";
import type { ProcessUsage } from "./support/process-usage.js";
import { ALONE_ON_CPU } from "./support/program.js";

// With this variable set, every Node process holds a certificate file in memory.
delete process.env["NODE_EXTRA_CA_CERTS"];

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  redis: 1_000,
  http: 1_000,
  warm: 15,
  seconds: 30,
  rounds: 5,
  together: 0,
  alone: 0,
  first: 0,
});
const REAL_TIME_PRIORITY = ["chrt", "-r", "5"] as const;
const prefix = numbers.alone === 1 ? ALONE_ON_CPU : numbers.first === 1 ? REAL_TIME_PRIORITY : [];

/** An agent that starts on a busy machine reports observer overload and checks less often until it recovers. */
const OVERLOAD_TIMEOUT_S = 20;

const LABELS = {
  cpuMsPer1000: "CPU ms per 1,000 checks",
  cpuRatio: "times HAProxy's",
  cpuPercent: "CPU, % of a core",
  rssMb: "RSS, MB",
  rssMaxMb: "highest RSS, MB",
  privateMb: "private MB",
  checksPerSecond: "checks per second",
  latenessP50Ms: "lateness p50, ms",
  latenessP99Ms: "lateness p99, ms",
  coordinatorCpuMsPer1000: "coordinator CPU ms per 1,000",
  coordinatorRssMb: "coordinator RSS, MB",
  coordinatorPrivateMb: "coordinator private MB",
} as const;
type Figure = keyof typeof LABELS;
type Sample = { readonly name: string; readonly cpuMsPer1000: number } & Partial<Record<Figure, number>>;

const loadBefore = loadAverage();
const redis = await startCheckTargets("redis", numbers.redis);
const http = await startCheckTargets("http", numbers.http);
try {
  const samples: Sample[] = [];
  if (numbers.together === 1) samples.push(...(await runRounds(builds, numbers.rounds)));
  else {
    // Builds take turns. Two busy agents saturate two cores, and then check less often.
    for (let round = 0; round < numbers.rounds; round++)
      for (const build of builds) samples.push(...(await runRounds([build], 1)));
  }
  report(samples);
} finally {
  await redis.program.stop();
  await http.program.stop();
}

/** Starts each program `count` times, and measures all of them during the same seconds. */
async function runRounds(agents: readonly Build[], count: number): Promise<readonly Sample[]> {
  const options = { redis: redis.ports, http: http.ports, prefix };
  const checkers: Checker[] = [];
  try {
    for (let round = 0; round < count; round++) {
      for (const build of agents) checkers.push(await startAgentChecker(build, options));
      checkers.push(await startMinimalChecker(options));
      checkers.push(await startHaproxyChecker(options));
    }
    // Keeps connection setup and JIT compilation out of the measurement.
    await sleep(numbers.warm * 1_000);
    await Promise.all(checkers.map(untilNotOverloaded));
    const samples = await Promise.all(checkers.map(measure));
    process.stderr.write(`${JSON.stringify(samples)}\n`);
    const haproxyMs = medianOf(samples, "HAProxy", "cpuMsPer1000");
    return samples.map((sample) => ({ ...sample, cpuRatio: sample.cpuMsPer1000 / haproxyMs }));
  } finally {
    for (const checker of checkers) await checker.stop();
  }
}

async function untilNotOverloaded({ status }: Checker): Promise<void> {
  if (status === undefined) return;
  for (let second = 0; second < OVERLOAD_TIMEOUT_S && (await status()).selfDoubt.level > 0; second++)
    await sleep(1_000);
}

async function measure({ name, pid, coordinatorPid = pid, status }: Checker): Promise<Sample> {
  const runsBefore = (await status?.())?.checks.runs ?? 0;
  const [startedMs, cpuBeforeMs, coordinatorBeforeMs] = [
    performance.now(),
    exactCpuMs(pid),
    usageOf(coordinatorPid).cpuMs,
  ];
  // Memory rises and falls between garbage collections, so it is sampled every second.
  const usages: ProcessUsage[] = [];
  for (let second = 1; second <= numbers.seconds; second++) {
    await sleep(Math.max(0, startedMs + second * 1_000 - performance.now()));
    usages.push(usageOf(pid));
  }
  const rss = usages.map(({ rssMb }) => rssMb);
  const [elapsedMs, cpuMs] = [performance.now() - startedMs, exactCpuMs(pid) - cpuBeforeMs];
  const coordinator = usageOf(coordinatorPid);
  const checks = (await status?.())?.checks;
  const runs =
    checks === undefined ? ((numbers.redis + numbers.http) * elapsedMs) / 1_000 : checks.runs - runsBefore;
  return {
    name,
    cpuMsPer1000: (cpuMs / runs) * 1_000,
    cpuPercent: (cpuMs / elapsedMs) * 100,
    rssMb: median(rss),
    rssMaxMb: Math.max(...rss),
    privateMb: median(usages.map(({ privateMb }) => privateMb)),
    ...(checks && {
      checksPerSecond: (runs / elapsedMs) * 1_000,
      // Of the last ten seconds.
      latenessP50Ms: checks.latenessP50Ms,
      latenessP99Ms: checks.latenessP99Ms,
      coordinatorCpuMsPer1000: ((coordinator.cpuMs - coordinatorBeforeMs) / runs) * 1_000,
      coordinatorRssMb: coordinator.rssMb,
      coordinatorPrivateMb: coordinator.privateMb,
    }),
  };
}

/** NaN if the program has no such figure. */
function medianOf(samples: readonly Sample[], name: string, figure: Figure): number {
  return rounded(
    median(samples.flatMap((sample) => (sample.name === name ? (sample[figure] ?? []) : []))),
    2,
  );
}

function report(samples: readonly Sample[]): void {
  const names = [...new Set(samples.map(({ name }) => name))];
  const rows = (Object.keys(LABELS) as Figure[]).map(
    (figure) => [figure, names.map((name) => medianOf(samples, name, figure))] as const,
  );
  if (isJson) {
    const summary = { ...numbers, loadBefore, names, medians: Object.fromEntries(rows), each: samples };
    process.stdout.write(`${JSON.stringify(summary, null, 2)}\n`);
    return;
  }
  const cell = (value: number): string => (Number.isNaN(value) ? "" : String(value));
  process.stdout.write(
    textTable(
      ["", ...names],
      rows.map(([figure, values]) => [LABELS[figure], ...values.map(cell)]),
    ),
  );
  process.stdout.write(
    `${numbers.redis} Redis and ${numbers.http} HTTP services each second, ${numbers.seconds} s, medians of ${numbers.rounds}; load before ${loadBefore}\n`,
  );
}
