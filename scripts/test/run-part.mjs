/** Runs one part and collects its results. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { cpuMeter } from "./cpu.mjs";
import { EVENTS_FD } from "./events.mjs";
import { ROOT } from "./parts.mjs";
import { withSourceLocations } from "./source-locations.mjs";

/** @typedef {import("./events.mjs").Outcome} Outcome */
/** @typedef {import("./events.mjs").PartEvent} PartEvent */
/** @typedef {import("./parts.mjs").Part} Part */

/**
 * @typedef {object} RunOptions
 * @property {string} folder Gets the part's output.
 * @property {NodeJS.ProcessEnv} env
 * @property {readonly string[]} prefix See namespace/index.mjs.
 * @property {(outcome: Outcome) => void} report Gets the result of each test when it ends.
 */

/** A part that reports nothing for this long is considered hung, even on a busy machine. */
const SILENCE_MS = 15 * 60_000;
/** The time for a process to exit after its last test. */
const EXIT_MS = 90_000;
/** A test that was aborted for a missing program may not have closed what it had opened. */
const EXIT_AFTER_ABORT_MS = 2_000;
const SHOWN_OUTPUT_LENGTH = 20_000;
const ESCAPE_ADVICE = "Tests must stay on this machine. Use 127.0.0.0/8, and names in .test or .invalid.";
const KEPT_RUNNING = "kept running after its last test";
/** How a process ends as a result of a failed or aborted test. */
const EXPECTED_ENDINGS = ["exited with code 1", KEPT_RUNNING];

const takeCpuSeconds = cpuMeter();

/** @param {Part} part @param {RunOptions} options @returns {Promise<import("./events.mjs").Cost[]>} */
export async function runPart(part, options) {
  const { name, lane } = part;
  const { report } = options;
  const startedMs = performance.now();
  const { events, ending, output } = await execute(part, options);
  const cost = { name, seconds: (performance.now() - startedMs) / 1_000, cpuSeconds: takeCpuSeconds() };
  const tests = events.filter((event) => "title" in event);
  const started = events.filter((event) => event.kind === "started");
  const finished = events.filter((event) => event.kind === "finished");

  for (const { attempt, atMs } of events.filter((event) => event.kind === "escape")) {
    const { file = name, name: title = "none" } = started.findLast((test) => test.atMs <= atMs) ?? {};
    const detail = `This test ran at about that time: ${title}\n${ESCAPE_ADVICE}`;
    report({ kind: "failed", file, title: `a test tried to ${attempt}`, detail });
  }

  if (ending === KEPT_RUNNING)
    for (const { detail } of events.filter((event) => event.kind === "uncaught"))
      report({
        kind: "failed",
        file: name,
        title: "an error was not caught",
        detail: withSourceLocations(detail),
      });

  const unfinished = part.files.filter((file) => !finished.some((each) => each.name === file));
  const isExplained =
    EXPECTED_ENDINGS.includes(ending ?? "") &&
    tests.some(({ kind, isAborted }) => kind === "failed" || isAborted === true);
  if (unfinished.length > 0 || (ending !== null && !isExplained)) {
    const detail =
      unfinished.length > 0
        ? `Last test: ${started.at(-1)?.name}\nNot finished: ${unfinished.join(", ")}\n${output}`
        : output;
    report({
      kind: "failed",
      file: unfinished[0] ?? name,
      title: `the process ${ending ?? "exited early"}`,
      detail,
    });
  } else if (lane === "check") report({ kind: "passed", file: name, title: name, detail: "" });
  return lane === "check" ? [cost] : finished;
}

/** `ending` is null if the process exited with 0. @param {Part} part @param {RunOptions} options */
async function execute({ name, command, lane, files }, { folder, env, prefix, report }) {
  const [program = "", ...args] = [
    ...prefix,
    ...(lane === "background" ? ["nice", "-n", "19"] : []),
    ...command,
  ];
  // A pipe would stay open as long as any server that a failed test left behind.
  const log = join(folder, `${name.replaceAll("/", "-")}.log`);
  const descriptor = openSync(log, "w");
  const child = spawn(program, args, { cwd: ROOT, stdio: ["ignore", descriptor, descriptor, "pipe"], env });
  closeSync(descriptor);
  const output = () => readFileSync(log, "utf8").slice(-SHOWN_OUTPUT_LENGTH);

  /** @type {PartEvent[]} */
  const events = [];
  /** @type {string | null} */
  let ending = null;
  /** @param {number} delayMs @param {string} reason */
  const killAfter = (delayMs, reason) =>
    setTimeout(() => {
      ending = reason;
      // On SIGTERM, namespace/inside.mjs kills the tests and still reports their packets.
      child.kill(prefix.length > 0 ? "SIGTERM" : "SIGKILL");
    }, delayMs);
  // A background part may get almost no CPU time until the other lanes have finished.
  let timer = killAfter(lane === "background" ? 4 * SILENCE_MS : SILENCE_MS, "hung");
  const input = /** @type {import("node:stream").Readable} */ (child.stdio[EVENTS_FD]);
  createInterface({ input }).on("line", (line) => {
    /** @type {PartEvent} */
    const event = JSON.parse(line);
    events.push(event);
    if (event.kind !== "uncaught") timer.refresh();
    if (event.kind === "passed" || event.kind === "skipped") report(event);
    if (event.kind === "failed")
      report({ ...event, detail: withSourceLocations(`${event.detail}\n${output()}`) });
    if (event.kind !== "finished" || event.name !== files.at(-1)) return;
    clearTimeout(timer);
    const isAborted = events.some((each) => "isAborted" in each);
    timer = killAfter(isAborted ? EXIT_AFTER_ABORT_MS : EXIT_MS, KEPT_RUNNING);
  });
  const [code, signal] = await once(child, "close");
  clearTimeout(timer);
  return {
    events,
    output: output(),
    ending: code === 0 ? null : (ending ?? `exited with ${signal ?? `code ${code}`}`),
  };
}
