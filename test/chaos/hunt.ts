/** Plays and judges schedules, shrinks those that fail, and prints what it finds. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describeFinding, describeHarm, describeRun, describeSchedule } from "./describe.js";
import type { Rule } from "./judge/finding.js";
import { judge } from "./judge/judge.js";
import type { Judgement } from "./judge/judge.js";
import type { Lab, Run } from "./lab.js";
import type { ChaosOptions } from "./options.js";
import { PlayError } from "./play.js";
import { report } from "./report.js";
import type { Result } from "./report.js";
import { faultNumbers, withSettingOff } from "./schedule.js";
import type { Schedule } from "./schedule.js";
import { shrink } from "./shrink.js";

export type Hunt = ChaosOptions & {
  readonly play: (schedule: Schedule, manager: Lab["manager"]) => Promise<Run>;
  /** The default judges in this process. */
  readonly judge?: (...histories: Parameters<typeof judge>) => Promise<Judgement>;
  readonly print: (text: string) => void;
};

type Side = { readonly schedule: Schedule; readonly manager: Lab["manager"] };
type Played = Side & { readonly run: Run; readonly judgement: Judgement };

/** Returns the exit code. @throws Error if the folder for the logs cannot be created. */
export async function hunt(options: Hunt): Promise<0 | 1 | 2> {
  const { seeds, jobs, logs, hasSentinel, hasSettingOff, waitReplicas, print } = options;
  mkdirSync(logs, { recursive: true });
  const queue = seeds.values();
  const results: Result[] = [];
  const work = async (): Promise<void> => {
    for (const seed of queue) results.push(...(await examine(options, seed)));
  };
  await Promise.all(Array.from({ length: jobs }, work));
  print(
    `\n${report(
      results.toSorted((left, right) => left.seed - right.seed),
      waitReplicas,
    )}`,
  );
  const incomplete =
    seeds.length -
    results.filter(
      ({ sentinel, settingOff }) =>
        (!hasSentinel || sentinel !== undefined) && (!hasSettingOff || settingOff !== undefined),
    ).length;
  if (incomplete > 0) print(`Not played completely: ${incomplete} of ${seeds.length} schedules.\n`);
  if (results.some(hasViolation)) return 1;
  return incomplete > 0 ? 2 : 0;
}

/** Returns no result if clusterduck's side could not be played. */
async function examine(options: Hunt, seed: number): Promise<readonly Result[]> {
  const { scheduleOf, hasSentinel, hasSettingOff, isSimulated, keepsAllLogs, seeds, print } = options;
  const schedule = scheduleOf(seed);
  if (!isSimulated) print(`seed ${seed}: playing\n`);
  const [own, sentinel] = await playBoth(options, schedule, hasSentinel);
  if (own === null) return [];
  // Two installations of clusterduck at a time would need twice the cores.
  const off = hasSettingOff ? await playOn(options, withSettingOff(schedule), "clusterduck", sentinel) : null;
  const { violations, excused, harm } = own.judgement;
  const result: Result = {
    seed,
    clusterduck: own.judgement,
    ...(off === null ? {} : { settingOff: off.judgement }),
    ...(sentinel === null ? {} : { sentinel: sentinel.judgement }),
  };
  const isViolated = hasViolation(result);
  const lines = excused.map(describeFinding);
  lines.push(...stillBinding(result.settingOff).map((each) => `${describeFinding(each)} (setting off)`));
  if (isViolated || keepsAllLogs) {
    const files = [own, off, sentinel].flatMap((each) => (each === null ? [] : saveRun(options, each)));
    lines.push(`log: ${files.join(", ")}`);
  }
  if (violations.length > 0) {
    lines.unshift(...violations.map(describeFinding));
    for (const rule of new Set(violations.map((each) => each.rule)))
      lines.push(...(await explain(options, own, rule)));
  }
  // Thousands of passing simulations would hide the failing ones.
  if (isViolated || !isSimulated || seeds.length === 1) {
    const verdict = isViolated ? "VIOLATION" : "ok";
    print(`seed ${seed}: ${verdict}: ${describeHarm(harm)}\n${lines.map((line) => `  ${line}\n`).join("")}`);
  }
  return [result];
}

function hasViolation({ clusterduck, settingOff }: Result): boolean {
  return clusterduck.violations.length + stillBinding(settingOff).length > 0;
}

/** The violations of the rules that hold without `wait_replicas` too. */
function stillBinding(settingOff: Judgement | undefined): Judgement["violations"] {
  return settingOff?.violations.filter(({ rule }) => rule !== "wait-replicas") ?? [];
}

/** The faults that a violation of one rule needs, and the command that replays them. */
async function explain(options: Hunt, played: Played, rule: Rule): Promise<readonly string[]> {
  let smallest = played;
  if (options.shrinks)
    await shrink(played.schedule, async (candidate) => {
      const [attempt] = await playBoth(
        options,
        candidate,
        options.hasSentinel && rule === "writable-in-time",
      );
      if (attempt?.judgement.violations.some((each) => each.rule === rule) !== true) return false;
      smallest = attempt;
      return true;
    });
  const { schedule } = smallest;
  const numbers = faultNumbers(schedule);
  const faults = numbers.length < schedule.faults.length ? ` --faults ${numbers.join()}` : "";
  const wait = options.waitReplicas === null ? "" : ` --wait-replicas ${options.waitReplicas}`;
  const other = options.checkout === null ? "" : ` --checkout '${options.checkout.replaceAll("'", "'\\''")}'`;
  return [
    `${rule}, with ${numbers.length} of ${schedule.faults.length} faults:`,
    ...[
      ...describeSchedule(schedule),
      ...(smallest === played ? [] : [`log: ${saveRun(options, smallest)}`]),
      `replay: npm run chaos --${options.isSimulated ? " --simulate" : ""}${other}${wait} --seeds ${schedule.seed}${faults}`,
    ].map((line) => `  ${line}`),
  ];
}

/** Plays clusterduck and Sentinel side by side. */
function playBoth(
  options: Hunt,
  schedule: Schedule,
  hasSentinel: boolean,
): Promise<[Played | null, Played | null]> {
  const sentinel = hasSentinel ? playOn(options, withSettingOff(schedule), "sentinel") : null;
  return Promise.all([playOn(options, schedule, "clusterduck", sentinel), sentinel]);
}

/** Reports a schedule that cannot be played, and returns null for it. */
async function playOn(
  options: Hunt,
  schedule: Schedule,
  manager: Lab["manager"],
  sentinel: Promise<Played | null> | Played | null = null,
): Promise<Played | null> {
  try {
    const run = await options.play(schedule, manager);
    const judgement = await (options.judge ?? judge)(run.history, (await sentinel)?.run.history);
    return { schedule, manager, run, judgement };
  } catch (thrown) {
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    const path = saveLog(options, { schedule, manager }, [
      message,
      "",
      ...(thrown instanceof PlayError ? thrown.log : []),
    ]);
    options.print(`seed ${schedule.seed}: could not be played on ${manager}: ${message}\n  log: ${path}\n`);
    return null;
  }
}

function saveRun(options: Hunt, played: Played): string {
  const { violations, excused } = played.judgement;
  return saveLog(options, played, [
    ...[...violations, ...excused].map(describeFinding),
    "",
    ...describeRun(played.run),
  ]);
}

/** Returns the file's path. */
function saveLog({ logs, isSimulated }: Hunt, { schedule, manager }: Side, lines: readonly string[]): string {
  const numbers = faultNumbers(schedule);
  const { wait } = schedule.setup;
  const name = [
    isSimulated ? "simulated" : "real",
    ...(wait === undefined ? [] : [`wait${wait.replicas}`]),
    schedule.seed,
    ...(numbers.length < schedule.faults.length ? ["faults", ...numbers] : []),
    ...(manager === "sentinel" ? [manager] : wait?.isDeclared === false ? ["off"] : []),
  ];
  const path = join(logs, `${name.join("-")}.log`);
  writeFileSync(path, [...describeSchedule(schedule), ...lines, ""].join("\n"));
  return path;
}
