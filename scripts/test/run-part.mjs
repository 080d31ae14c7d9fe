/** Runs one part and reads its result. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "./parts.mjs";

/**
 * @typedef {object} Result
 * @property {string} name
 * @property {number} passed
 * @property {number} failed
 * @property {number} skipped
 * @property {string | null} failure The output that explains the failures. Null: the part passed.
 * @property {number} seconds
 * @property {number} cpuSeconds Includes the processes that the part started and waited for.
 */

/** A part that runs longer than this is considered hung, even on a busy machine. */
const TIMEOUT_MS = 30 * 60_000;
/** The unit of times in /proc. */
const TICKS_PER_SECOND = 100;

let countedTicks = 0;

/**
 * @param {import("./parts.mjs").Part} part
 * @param {{ folder: string, env: NodeJS.ProcessEnv }} options
 * @returns {Promise<Result>}
 */
export async function runPart({ name, command, lane, isCheck }, { folder, env }) {
  const [program, ...args] = lane === "background" ? ["nice", "-n", "19", ...command] : command;
  // A pipe would stay open as long as any server that a failed test left behind.
  const file = join(folder, `${name.replaceAll("/", "-")}.log`);
  const descriptor = openSync(file, "w");
  const startedMs = performance.now();
  const child = spawn(program, args, {
    cwd: ROOT,
    stdio: ["ignore", descriptor, descriptor],
    env,
    timeout: TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  closeSync(descriptor);
  const [code, signal] = await once(child, "exit");
  const output = readFileSync(file, "utf8") + (signal === null ? "" : `\n${name} was ended by ${signal}\n`);
  /** @param {string} outcome */
  const count = (outcome) => Number(new RegExp(`^ℹ ${outcome} (\\d+)`, "m").exec(output)?.[1] ?? 0);
  return {
    name,
    passed: isCheck && code === 0 ? 1 : count("pass"),
    // A process that exited before it printed its totals has failed too.
    failed: Math.max(count("fail") + count("cancelled"), code === 0 ? 0 : 1),
    skipped: count("skipped") + count("todo"),
    failure: code === 0 ? null : output.slice(Math.max(0, output.indexOf("✖ failing tests:"))),
    seconds: (performance.now() - startedMs) / 1_000,
    cpuSeconds: takeChildTicks() / TICKS_PER_SECOND,
  };
}

/** The CPU time of the children that have exited since the last call: `cutime` and `cstime` in proc(5). */
function takeChildTicks() {
  const fields = readFileSync("/proc/self/stat", "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  const before = countedTicks;
  countedTicks = Number(fields[13]) + Number(fields[14]);
  return countedTicks - before;
}
