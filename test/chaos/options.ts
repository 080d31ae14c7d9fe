/** The command line of `npm run chaos`. */
import { randomInt } from "node:crypto";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { FIRST_RARE_SEED, withEverydayFaults } from "./everyday-schedule.js";
import { randomSchedule } from "./random-schedule.js";
import { withOnly } from "./schedule.js";
import type { Schedule, Shrinkable, Wait } from "./schedule.js";
import { trafficSchedule } from "./traffic/random-schedule.js";
import type { TrafficSchedule } from "./traffic/schedule.js";
import { waitSchedule } from "./wait-schedule.js";

export const USAGE = `Usage: npm run chaos -- [OPTIONS]

Plays random schedules of overlapping faults against Redis failover, and judges what the clients saw.

  --traffic          test HTTP traffic through HAProxy, nginx and Envoy instead, beside a plain HAProxy
  --checkout DIR     test the programs of another built checkout
  --count N          play N new random seeds (default: 5)
  --seeds LIST       play these seeds, such as 7 or 1-100,250
  --faults LIST      play only these faults of one seed, such as 1,3
  --simulate         use the simulation instead of real servers
  --jobs N           play N schedules side by side (default: 1)
  --no-sentinel      do not play the real schedules on Sentinel too
  --wait-replicas N  test wait_replicas: 1 on three servers, or 2 on five
  --no-setting-off   with --wait-replicas, do not play the schedules without that setting too
  --no-shrink        do not reduce a failing schedule to the faults that it needs
  --list             print the schedules without playing them
  --logs DIR         save the logs of failing schedules here (default: .clusterduck/chaos)
  --all-logs         save the logs of passing schedules too

Exit codes: 0 no violation, 1 a violation, 2 a wrong option or a schedule that could not be played.
`;

const SEED_MAX = 2 ** 32 - 1;
const SCHEDULES_MAX = 1_000_000;

export type TrafficOptions = { readonly scheduleOf: (seed: number) => TrafficSchedule } & Pick<
  ChaosOptions,
  "checkout"
>;

export type ChaosOptions = {
  /** Null without `--traffic`. */
  readonly traffic: TrafficOptions | null;
  readonly seeds: readonly number[];
  readonly scheduleOf: (seed: number) => Schedule;
  /** An absolute path. Null for this checkout. */
  readonly checkout: string | null;
  readonly isSimulated: boolean;
  readonly jobs: number;
  readonly hasSentinel: boolean;
  /** Null without `--wait-replicas`. */
  readonly waitReplicas: Wait["replicas"] | null;
  readonly hasSettingOff: boolean;
  readonly shrinks: boolean;
  readonly logs: string;
  readonly keepsAllLogs: boolean;
  readonly mode: "play" | "list" | "help";
};

/** @throws Error that names the option, its value and what would work. */
export function parseOptions(args: readonly string[]): ChaosOptions {
  const [text, flag] = [{ type: "string" }, { type: "boolean", default: false }] as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      count: text,
      seeds: text,
      faults: text,
      jobs: text,
      logs: text,
      "wait-replicas": text,
      checkout: text,
      traffic: flag,
      simulate: flag,
      "no-setting-off": flag,
      "no-sentinel": flag,
      "no-shrink": flag,
      "all-logs": flag,
      list: flag,
      help: { ...flag, short: "h" },
    },
  });
  if (values.seeds !== undefined && values.count !== undefined)
    throw new Error("--seeds and --count both choose the seeds: use only one of them");
  if (values.checkout !== undefined && values.simulate)
    throw new Error("--checkout tests built programs: use it without --simulate");
  for (const option of ["simulate", "no-sentinel", "wait-replicas", "no-setting-off"] as const)
    if (values.traffic && values[option])
      throw new Error(`--${option} is for Redis failover: use it without --traffic`);
  const seeds =
    values.seeds === undefined ? newSeeds(values.count ?? "5") : numberList("seeds", values.seeds, SEED_MAX);
  const waitText = values["wait-replicas"];
  const waitReplicas =
    waitText === undefined ? null : (wholeNumber("wait-replicas", waitText, 2) as Wait["replicas"]);
  if (waitReplicas === null && values["no-setting-off"])
    throw new Error("--no-setting-off needs --wait-replicas");
  const whole = (seed: number): Schedule =>
    withEverydayFaults(waitReplicas === null ? randomSchedule(seed) : waitSchedule(seed, waitReplicas));
  const faults =
    values.faults === undefined
      ? null
      : chosenFaults(
          values.faults,
          values.seeds === undefined ? [] : seeds,
          values.traffic ? trafficSchedule : whole,
        );
  const chosen = <Whole extends Shrinkable>(schedule: Whole): Whole =>
    faults === null ? schedule : withOnly(schedule, faults);
  const checkout = values.checkout === undefined ? null : builtCheckout(values.checkout);
  return {
    traffic: values.traffic ? { scheduleOf: (seed) => chosen(trafficSchedule(seed)), checkout } : null,
    seeds,
    scheduleOf: (seed) => chosen(whole(seed)),
    checkout,
    isSimulated: values.simulate,
    jobs: wholeNumber("jobs", values.jobs ?? "1", 16),
    hasSentinel: !values.simulate && !values["no-sentinel"],
    waitReplicas,
    hasSettingOff: waitReplicas !== null && !values["no-setting-off"],
    shrinks: !values["no-shrink"],
    logs: values.logs ?? ".clusterduck/chaos",
    keepsAllLogs: values["all-logs"],
    mode: values.help ? "help" : values.list ? "list" : "play",
  };
}

function builtCheckout(path: string): string {
  if (["bin/duckctl.js", "dist"].every((part) => existsSync(resolve(path, part)))) return resolve(path);
  throw new Error(
    `--checkout has "${path}": expected a checkout of clusterduck in which "npm run build" has run`,
  );
}

function newSeeds(countText: string): readonly number[] {
  const first = randomInt(FIRST_RARE_SEED, SEED_MAX - SCHEDULES_MAX);
  return Array.from({ length: wholeNumber("count", countText, SCHEDULES_MAX) }, (_, at) => first + at);
}

function chosenFaults(
  text: string,
  [seed, ...others]: readonly number[],
  scheduleOf: (seed: number) => Shrinkable,
): readonly number[] {
  if (seed === undefined || others.length > 0)
    throw new Error("--faults needs --seeds with exactly one seed");
  return numberList("faults", text, scheduleOf(seed).faults.length);
}

function numberList(option: string, text: string, max: number): readonly number[] {
  const numbers = text.split(",").flatMap((part) => {
    const [, fromText, toText = fromText] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
    const [from, to] = [Number(fromText), Number(toText)];
    if (!(from >= 1 && from <= to && to <= max))
      throw new Error(
        `--${option} has "${part}": expected numbers or rising ranges from 1 to ${max}, separated by commas`,
      );
    if (to - from >= SCHEDULES_MAX)
      throw new Error(`--${option} has "${part}": expected at most ${SCHEDULES_MAX} numbers`);
    return Array.from({ length: to - from + 1 }, (_, at) => from + at);
  });
  return [...new Set(numbers)];
}

function wholeNumber(option: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`--${option} has "${text}": expected a whole number from 1 to ${max}`);
}
