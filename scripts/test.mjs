/** Runs the static checks and the tests. See docs/how-to/testing.md. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, realpath, rm } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Worker } from "node:worker_threads";

import { installAdvice } from "./programs/index.mjs";
import { bundleTests } from "./test/bundle.mjs";
import { durationTable, durationsOf, readDurations, recordDurations } from "./test/durations.mjs";
import { folderInMemory, testEnvironment } from "./test/environment.mjs";
import { findIsolation } from "./test/namespace/index.mjs";
import { exitWithUsage, readOptions } from "./test/options.mjs";
import { LONG_CHECKS, ROOT, checkParts, chooseFiles, isLongFile, testParts } from "./test/parts.mjs";
import { Progress } from "./test/progress.mjs";
import { runPart } from "./test/run-part.mjs";
import { schedule } from "./test/schedule.mjs";
import { NEEDS_ALL, judgeSkip } from "./test/skips.mjs";

const options = readOptions();
const { named, hasLongTests, rounds } = options;
const { files, unknown } = await chooseFiles(named);
if (unknown.length > 0)
  exitWithUsage(`no test is called ${unknown.join(" or ")}; name a *.test.ts, or a folder`);
const mode = hasLongTests ? "all" : "usual";
const needsAllPrograms = hasLongTests && files.some(isLongFile);
const recorded = readDurations()[mode];

const { prefix, problem } = findIsolation();
if (problem !== null && options.isCi) {
  process.stderr.write(
    `error: ${problem}\nCI needs unshare, ip and nft, and either root or user namespaces.\n`,
  );
  process.exit(1);
}

const cache = join(ROOT, "node_modules", ".cache");
await mkdir(cache, { recursive: true });
const folder = await mkdtemp(join(await realpath(cache), "tests-"));
const data = await folderInMemory();
const interruption = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interruption.abort());
const progress = new Progress();
/** @type {import("./test/events.mjs").Cost[]} */
const costs = [];
const installed = needsAllPrograms ? installAllPrograms() : Promise.resolve();
try {
  const [, isCompiled] = await Promise.all([named.length === 0 ? runChecks() : null, compileTests()]);
  if (isCompiled) await runTests();
} finally {
  for (const path of [folder, data ?? []].flat())
    await rm(path, { recursive: true, force: true, maxRetries: 10 });
}
if (interruption.signal.aborted) {
  process.stderr.write("\nInterrupted: nothing is left running\n");
  process.exit(1);
}
const durations = durationsOf(costs, rounds);
if (options.isRecording) recordDurations(mode, durations, { isComplete: named.length === 0 });
const notes = [
  problem === null ? null : `warning: ${problem}`,
  installAdvice(needsAllPrograms),
  progress.count("passed") + progress.count("failed") === 0 ? "error: no test ran" : null,
];
progress.finish(
  durationTable(durations),
  notes.filter((note) => note !== null),
);
process.exitCode = progress.count("failed") > 0 || progress.count("passed") === 0 ? 1 : 0;

/** A test reports the program that it lacks, so a failed installation does not stop the run. */
async function installAllPrograms() {
  const purpose = files.some((file) => file.startsWith("test/long/package")) ? "test-all" : "test-long";
  const child = spawn(process.execPath, [join(ROOT, "scripts/prepare.mjs"), purpose], {
    stdio: "inherit",
  });
  await once(child, "exit");
}

function runChecks() {
  const skipped = hasLongTests ? [] : LONG_CHECKS;
  for (const name of skipped) progress.add({ kind: "skipped", file: name, title: name, detail: NEEDS_ALL });
  return runParts(checkParts(recorded).filter(({ name }) => !skipped.includes(name)));
}

async function compileTests() {
  try {
    await bundleTests({ files, outdir: folder });
    return true;
  } catch (thrown) {
    if (!interruption.signal.aborted)
      progress.add({
        kind: "failed",
        file: "tests",
        title: "the tests do not compile",
        detail: String(thrown),
      });
    return false;
  }
}

async function runTests() {
  /** @type {{ endProcessesOf: (run: string) => Promise<void> }} */
  const { endProcessesOf } = await import(pathToFileURL(join(folder, "test/support/processes.js")).href);
  // Some servers run in their own process groups, which Ctrl-C does not reach.
  interruption.signal.addEventListener("abort", () => void endProcessesOf(folder));
  if (options.isBusy)
    for (let core = 0; core < availableParallelism(); core++) new Worker("for (;;);", { eval: true }).unref();
  const parts = testParts({ files, folder, hasLongTests, recorded }).map((part) =>
    // Busy cores leave no time for the background lane.
    options.isBusy && part.lane === "background" ? { ...part, lane: /** @type {const} */ ("shared") } : part,
  );
  for (let round = 1; round <= rounds && !interruption.signal.aborted; round++) {
    await runParts(parts, rounds > 1 ? ` (run ${round} of ${rounds})` : "");
    await endProcessesOf(folder);
  }
}

/** @param {readonly import("./test/parts.mjs").Part[]} parts @param {string} suffix Follows every title. */
async function runParts(parts, suffix = "") {
  const env = testEnvironment({ folder, data, hasLongTests });
  const { signal } = interruption;
  /** @param {import("./test/events.mjs").Outcome} outcome */
  const report = (outcome) => {
    if (!signal.aborted) progress.add(judgeSkip({ ...outcome, title: outcome.title + suffix }, options));
  };
  await schedule(parts, {
    signal,
    installed,
    run: async (part) => {
      progress.running.add(part.name);
      costs.push(...(await runPart(part, { folder, env, prefix, report })));
      progress.running.delete(part.name);
    },
  });
}
