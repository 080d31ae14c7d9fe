/** Reports how long the tests took, and keeps the durations for scheduling. */
import { readFileSync, writeFileSync } from "node:fs";

import { unitOf } from "./parts.mjs";

/** @typedef {import("./events.mjs").Cost} Cost */
/** @typedef {"usual" | "all"} Mode */
/** @typedef {Record<string, readonly [seconds: number, cpuSeconds: number]>} Durations By unit: see `unitOf`. */

const FILE = new URL("../../test/durations.json", import.meta.url);
const SHOWN_ROWS = 15;

/** @returns {Record<Mode, Durations>} */
export function readDurations() {
  return JSON.parse(readFileSync(FILE, "utf8"));
}

/** The mean durations of a round. @param {readonly Cost[]} costs @param {number} rounds */
export function durationsOf(costs, rounds) {
  /** @type {Durations} */
  const durations = {};
  for (const { name, seconds, cpuSeconds } of costs) {
    const [sum, cpuSum] = durations[unitOf(name)] ?? [0, 0];
    durations[unitOf(name)] = [sum + seconds / rounds, cpuSum + cpuSeconds / rounds];
  }
  return durations;
}

/**
 * @param {Mode} mode
 * @param {Durations} measured
 * @param {{ isComplete: boolean }} options Whether every part ran, so that other entries are obsolete.
 */
export function recordDurations(mode, measured, { isComplete }) {
  const all = readDurations();
  const entries = Object.entries({ ...(isComplete ? {} : all[mode]), ...measured }).sort();
  all[mode] = Object.fromEntries(
    entries.map(([name, [seconds, cpu]]) => [name, [Math.round(seconds), Math.round(cpu)]]),
  );
  writeFileSync(
    FILE,
    `${JSON.stringify(all, null, 2).replaceAll(/\[\s+(\d+),\s+(\d+)\s+\]/g, "[$1, $2]")}\n`,
  );
}

/** The units that used the most CPU time. @param {Durations} durations */
export function durationTable(durations) {
  /** @param {number} seconds */
  const cell = (seconds) => `${seconds.toFixed(1)} s`.padStart(8);
  const rows = Object.entries(durations)
    .toSorted(([, left], [, right]) => right[1] - left[1])
    .slice(0, SHOWN_ROWS)
    .map(([name, [seconds, cpuSeconds]]) => `${cell(seconds)}  ${cell(cpuSeconds)}  ${name}\n`);
  return `    TIME       CPU  TESTS\n${rows.join("")}`;
}
