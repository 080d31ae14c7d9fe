/** Reports how long each part took, and keeps the durations for scheduling. */
import { readFileSync, writeFileSync } from "node:fs";

/** @typedef {import("./run-part.mjs").Result} Result */
/** @typedef {"usual" | "all"} Mode */

const FILE = new URL("../../test/durations.json", import.meta.url);

/** @returns {Record<Mode, Record<string, number>>} */
function read() {
  return JSON.parse(readFileSync(FILE, "utf8"));
}

/** @param {Mode} mode */
export function recordedSeconds(mode) {
  return read()[mode];
}

/**
 * @param {Mode} mode
 * @param {readonly Result[]} results
 * @param {{ isComplete: boolean }} options Whether every part ran, so that other entries are obsolete.
 */
export function recordDurations(mode, results, { isComplete }) {
  const durations = read();
  const seconds = isComplete ? {} : durations[mode];
  for (const result of results) seconds[result.name] = Math.ceil(result.seconds);
  durations[mode] = Object.fromEntries(Object.entries(seconds).sort());
  writeFileSync(FILE, `${JSON.stringify(durations, null, 2)}\n`);
}

/** The slowest part comes last, next to the totals. @param {readonly Result[]} results */
export function durationTable(results) {
  /** @param {number} seconds */
  const cell = (seconds) => `${seconds.toFixed(1)} s`.padStart(8);
  const rows = results
    .toSorted((left, right) => left.seconds - right.seconds)
    .map(({ name, seconds, cpuSeconds }) => `${cell(seconds)}  ${cell(cpuSeconds)}  ${name}\n`);
  return `    TIME       CPU  PART\n${rows.join("")}`;
}
