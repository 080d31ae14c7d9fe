/** What the processes of a part report to the runner while they run, as JSON lines. */
import { writeSync } from "node:fs";

/**
 * @typedef {object} Outcome
 * @property {"passed" | "failed" | "skipped"} kind
 * @property {string} file
 * @property {string} title
 * @property {string} detail The error of a failed test, or the reason for a skip.
 * @property {boolean} [isAborted] It was skipped by an exception, which node:test takes for a failure.
 */

/** @typedef {{ name: string, seconds: number, cpuSeconds: number }} Cost */

/**
 * @typedef {Outcome
 *   | { kind: "started", file: string, name: string, atMs: number }
 *   | ({ kind: "finished" } & Cost)
 *   | { kind: "uncaught", detail: string }
 *   | { kind: "escape", attempt: string, atMs: number }} PartEvent "finished" ends a test file.
 */

export const EVENTS_FD = 3;

/** @param {PartEvent} event */
export function sendEvent(event) {
  // Newer versions of readline also end a line at these characters.
  writeSync(EVENTS_FD, `${JSON.stringify(event).replaceAll(/[\u2028\u2029]/g, " ")}\n`);
}
