/**
 * Measures what many Redis clusters cost while they are idle, and how long writes stop when their primaries crash together.
 * Three Sentinels and three coordinators with one agent each get their own pairs of a primary and a replica.
 * Run `npm run build`, then: node --import tsx test/bench/redis-clusters.ts [--clusters N] [--rounds 5] [--seconds 10]
 * [--warm 20] [--busy 1] [--json]
 * Without `--clusters`, it runs 1, 10, 50 and 200. At most 100 primaries crash. `--seconds 0` skips the idle rounds.
 * `--busy 1` keeps every core busy during the crashes, and leaves out Sentinel.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../support/until.js";
import { median, readOptions, rounded, textTable } from "./support/figures.js";
import { exactCpuMs, usageOfAll } from "./support/process-usage.js";
import { startProgram } from "./support/program.js";
import type { BenchProcess } from "./support/program.js";
import {
  READY_LIMIT_MS,
  processesOf,
  restoreReplicas,
  startPairs,
  startWriter,
} from "./support/redis-pairs.js";
import type { Pair } from "./support/redis-pairs.js";
import {
  startClusterduck,
  startMinimalPrograms,
  startSentinels,
  untilOffered,
} from "./support/redis-supervisors.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  clusters: 0,
  rounds: 5,
  seconds: 10,
  warm: 20,
  busy: 0,
});
const CRASHES_MAX = 100;
/** Between a restored replica and the next crash. */
const SETTLE_MS = 3_000;

/** `aloneCpu` is what the servers use without supervision. CPU figures are percentages of one core. */
type Side = {
  readonly folder: string;
  readonly pairs: Pair[];
  readonly supervisors: BenchProcess[];
  aloneCpu: number;
};
type Idle = {
  readonly cpu: number;
  readonly redisCpu: number;
  readonly rssMb: number;
  readonly privateMb: number;
};
type Crash = { readonly outageMs: number; readonly worstMs: number; readonly otherRefusals: number };
type Row = { readonly clusters: number; readonly side: string } & Partial<Idle & Crash>;

const rows: Row[] = [];
for (const count of numbers.clusters > 0 ? [numbers.clusters] : [1, 10, 50, 200]) {
  rows.push(...(await compare(count)));
  process.stderr.write(`${count} clusters are done\n`);
}
const cell = (value: number | undefined, digits = 0): string =>
  value === undefined ? "" : String(rounded(value, digits));
process.stdout.write(
  isJson
    ? `${JSON.stringify(rows)}\n`
    : textTable(
        [
          "",
          "clusters",
          "CPU %",
          "added in Redis %",
          "RSS MB",
          "private MB",
          "outage ms",
          "worst ms",
          "refused elsewhere",
        ],
        rows.map((row) => [
          row.side,
          cell(row.clusters),
          ...[row.cpu, row.redisCpu].map((value) => cell(value, 1)),
          ...[row.rssMb, row.privateMb, row.outageMs, row.worstMs, row.otherRefusals].map((value) =>
            cell(value),
          ),
        ]),
      ),
);

/** Each side crashes while the other is not running. Both idle at the same time, so that they share the machine's noise. */
async function compare(clusters: number): Promise<readonly Row[]> {
  const [rival, ours] = [await newSide(), await newSide()];
  const [hasRival, hasIdle] = [numbers.busy === 0, numbers.seconds > 0];
  const found: Record<string, Partial<Idle & Crash>> = {};
  try {
    if (hasRival) {
      await startServers(rival, clusters);
      found["Sentinel"] = await crashRounds(
        rival,
        await startSentinels(rival.folder, rival.pairs, rival.supervisors),
      );
    }
    await startServers(ours, clusters);
    if (hasIdle) {
      await startMinimalPrograms(ours.folder, ours.pairs, ours.supervisors);
      await sleep(SETTLE_MS);
      found["minimal Node.js"] = await idleRounds(ours, 2);
      await stopAll(ours.supervisors.splice(0));
    }
    const ports = await startClusterduck(ours.folder, ours.pairs, ours.supervisors);
    await untilOffered(ports, ours.pairs);
    await sleep(numbers.warm * 1_000);
    const [idle, rivalIdle] = await Promise.all([
      hasIdle && idleRounds(ours),
      hasIdle && hasRival && idleRounds(rival),
    ]);
    if (rivalIdle !== false) found["Sentinel"] = { ...found["Sentinel"], ...rivalIdle };
    await stopSide(rival);
    found["clusterduck"] = { ...idle, ...(await crashRounds(ours, ports)) };
  } finally {
    await Promise.all([rival, ours].map(stopSide));
  }
  return Object.entries(found).map(([side, figures]) => ({ clusters, side, ...figures }));
}

async function newSide(): Promise<Side> {
  return { folder: await mkdtemp(join(tmpdir(), "duck-bench-")), pairs: [], supervisors: [], aloneCpu: 0 };
}

async function startServers(side: Side, count: number): Promise<void> {
  await startPairs(side.folder, count, side.pairs);
  if (numbers.seconds > 0) side.aloneCpu = await cpuOver(5, processesOf(side.pairs));
}

async function stopSide({ folder, pairs, supervisors }: Side): Promise<void> {
  await stopAll([...supervisors, ...processesOf(pairs)]);
  await rm(folder, { recursive: true, force: true });
}

async function stopAll(processes: readonly BenchProcess[]): Promise<void> {
  await Promise.all(processes.map((each) => each.stop()));
}

async function cpuOver(seconds: number, processes: readonly BenchProcess[]): Promise<number> {
  const usedMs = (): number => processes.reduce((sum, { pid }) => sum + exactCpuMs(pid), 0);
  const [beforeMs, startedMs] = [usedMs(), performance.now()];
  await sleep(seconds * 1_000);
  return (100 * (usedMs() - beforeMs)) / (performance.now() - startedMs);
}

async function idleRounds({ pairs, supervisors, aloneCpu }: Side, seconds = numbers.seconds): Promise<Idle> {
  const rounds: number[][] = [];
  for (let round = 0; round < numbers.rounds; round++)
    rounds.push(await Promise.all([supervisors, processesOf(pairs)].map((each) => cpuOver(seconds, each))));
  const medianOf = (column: number): number => median(rounds.map((each) => each[column] ?? Number.NaN));
  const { rssMb, privateMb } = usageOfAll(supervisors.map(({ pid }) => pid));
  return { cpu: medianOf(0), redisCpu: medianOf(1) - aloneCpu, rssMb, privateMb };
}

/** A round's outage is the longest time without an acknowledged write in any cluster whose primary has crashed. */
async function crashRounds({ folder, pairs }: Side, ports: readonly number[]): Promise<Crash> {
  const crashed = pairs.slice(0, CRASHES_MAX);
  await untilOffered(ports, pairs);
  const writers = pairs.map(({ name }) => startWriter(name, ports, Math.max(100, 2.5 * pairs.length)));
  const [affected, others] = [writers.slice(0, CRASHES_MAX), writers.slice(CRASHES_MAX)];
  const untilWritten = (sinceMs: number) =>
    until(() => writers.every(({ writtenMs }) => writtenMs > sinceMs), "every client writes", READY_LIMIT_MS);
  const spinners: BenchProcess[] = [];
  const outagesMs: number[] = [];
  try {
    await untilWritten(0);
    for (const writer of writers) writer.refusals = 0;
    for (let core = 0; core < numbers.busy * availableParallelism(); core++)
      spinners.push(
        await startProgram({ command: "sh", args: ["-c", "while :; do :; done"], readyWhen: null }),
      );
    for (let round = 0; round < numbers.rounds; round++) {
      await sleep(SETTLE_MS);
      for (const writer of affected) writer.longestGapMs = 0;
      await stopAll(crashed.map(({ primary }) => primary.process));
      // A reply that was on its way at the crash proves nothing.
      await untilWritten(performance.now() + 100);
      outagesMs.push(Math.max(...affected.map(({ longestGapMs }) => longestGapMs)));
      await restoreReplicas(folder, crashed);
      await untilOffered(ports, crashed);
    }
    const otherRefusals = others.reduce((sum, { refusals }) => sum + refusals, 0);
    return { outageMs: median(outagesMs), worstMs: Math.max(...outagesMs), otherRefusals };
  } finally {
    for (const writer of writers) writer.stop();
    await stopAll(spinners);
  }
}
