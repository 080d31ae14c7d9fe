/** Plays and judges traffic schedules, shrinks those that fail, and prints what it finds. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { ChaosOptions, TrafficOptions } from "../options.js";
import { PlayError } from "../play.js";
import { faultNumbers } from "../schedule.js";
import { shrink } from "../shrink.js";
import { describeTimeline, describeTrafficSchedule, inTimeOrder } from "./describe.js";
import type { TrafficRun } from "./history.js";
import { judgeTraffic } from "./judge.js";
import { trafficReport } from "./report.js";
import type { TrafficResult } from "./report.js";
import { PROXIES } from "./schedule.js";
import type { TrafficSchedule } from "./schedule.js";

export type TrafficHunt = Pick<ChaosOptions, "seeds" | "jobs" | "shrinks" | "logs" | "keepsAllLogs"> &
  TrafficOptions & {
    readonly play: (schedule: TrafficSchedule) => Promise<TrafficRun>;
    readonly print: (text: string) => void;
  };

type Played = { readonly result: TrafficResult; readonly run: TrafficRun };

/** Returns the exit code. @throws Error if the folder for the logs cannot be created. */
export async function huntTraffic(options: TrafficHunt): Promise<0 | 1 | 2> {
  const { seeds, jobs, logs, print } = options;
  mkdirSync(logs, { recursive: true });
  const queue = seeds.values();
  const results: TrafficResult[] = [];
  const work = async (): Promise<void> => {
    for (const seed of queue) results.push(...(await examine(options, seed)));
  };
  await Promise.all(Array.from({ length: jobs }, work));
  print(`\n${trafficReport(results)}`);
  const missing = seeds.length - results.length;
  if (missing > 0) print(`Not played: ${missing} of ${seeds.length} schedules.\n`);
  if (results.some(({ violations }) => violations.length > 0)) return 1;
  return missing > 0 ? 2 : 0;
}

async function examine(options: TrafficHunt, seed: number): Promise<readonly TrafficResult[]> {
  const print = (...lines: readonly string[]): void => options.print(`seed ${seed}: ${lines.join("\n  ")}\n`);
  print("playing");
  const played = await attempt(options, options.scheduleOf(seed));
  if (played === null) return [];
  const { result, run } = played;
  const counts = `bad requests of ${result.sent}: ${PROXIES.map((proxy) => `${proxy} ${result.bad[proxy]}`).join(", ")}`;
  const [first] = result.violations;
  if (first === undefined) {
    print(`ok: ${counts}`, ...(options.keepsAllLogs ? [saveRun(options, played)] : []));
    return [result];
  }
  print(
    `VIOLATION: ${counts}`,
    ...explain(options, result),
    saveRun(options, played),
    ...describeTimeline(run),
  );
  if (!options.shrinks) return [result];
  // One cause usually violates several rules, and each attempt takes most of a minute.
  let smallest = played;
  await shrink(result.schedule, async (candidate) => {
    const again = await attempt(options, candidate);
    if (again?.result.violations.some(({ rule }) => rule === first.rule) !== true) return false;
    smallest = again;
    return true;
  });
  const needed = `${faultNumbers(smallest.result.schedule).length} of ${result.schedule.faults.length} faults`;
  print(`${first.rule}, with ${needed}:`, ...explain(options, smallest.result), saveRun(options, smallest));
  return [result];
}

/** Reports a schedule that cannot be played, and returns null for it. */
async function attempt(options: TrafficHunt, schedule: TrafficSchedule): Promise<Played | null> {
  try {
    const run = await options.play(schedule);
    return { run, result: { schedule, ...judgeTraffic(run.history) } };
  } catch (thrown) {
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    const log = inTimeOrder(thrown instanceof PlayError ? thrown.log : []);
    const saved = saveLog(options, schedule, [...describeTrafficSchedule(schedule), message, "", ...log]);
    options.print(`seed ${schedule.seed}: could not be played: ${message}\n  ${saved}\n`);
    return null;
  }
}

function explain({ checkout }: TrafficHunt, { schedule, violations }: TrafficResult): readonly string[] {
  const numbers = faultNumbers(schedule);
  const faults = numbers.length < schedule.faults.length ? ` --faults ${numbers.join()}` : "";
  const other = checkout === null ? "" : ` --checkout '${checkout.replaceAll("'", "'\\''")}'`;
  return [
    ...violations.map(({ rule, text }) => `${rule}: ${text}`),
    ...describeTrafficSchedule(schedule),
    `replay: npm run chaos -- --traffic${other} --seeds ${schedule.seed}${faults}`,
  ];
}

function saveRun(options: TrafficHunt, { result, run }: Played): string {
  return saveLog(options, result.schedule, [
    ...explain(options, result),
    "",
    ...describeTimeline(run),
    "",
    "The programs' logs:",
    ...inTimeOrder([...run.events, ...run.log]),
  ]);
}

/** Returns the line that names the file. */
function saveLog({ logs }: TrafficHunt, schedule: TrafficSchedule, lines: readonly string[]): string {
  const numbers = faultNumbers(schedule);
  const faults = numbers.length < schedule.faults.length ? `-faults-${numbers.join("-")}` : "";
  const path = join(logs, `traffic-${schedule.seed}${faults}.log`);
  writeFileSync(path, [...lines, ""].join("\n"));
  return `log: ${path}`;
}
