/**
 * Runs the static checks and the tests.
 * Usage: node scripts/test.mjs [--all] [--record] [FILE or FOLDER ...]
 *
 * --all     adds test/long/, each `longTest`, and more seeds and rounds (test/support/effort.ts). It installs
 *           the larger programs that only these tests need.
 * --record  saves the durations in test/durations.json, from which later runs are scheduled.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { chmod, mkdir, mkdtemp, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { bundleTests } from "./test/bundle.mjs";
import { durationTable, recordDurations, recordedSeconds } from "./test/durations.mjs";
import { ROOT, checkParts, chooseFiles, testParts } from "./test/parts.mjs";
import { runPart } from "./test/run-part.mjs";
import { schedule } from "./test/schedule.mjs";

const MEMORY = "/dev/shm";
const MEMORY_FREE_BYTES = 4 * 2 ** 30;
const PROGRESS_EVERY_MS = process.stdout.isTTY ? 500 : 30_000;

const startedMs = performance.now();
const flags = process.argv.slice(2).filter((argument) => argument.startsWith("--"));
const named = process.argv.slice(2).filter((argument) => !argument.startsWith("--"));
const unknownFlag = flags.find((flag) => flag !== "--all" && flag !== "--record");
if (unknownFlag !== undefined) exitWithUsage(`unknown option ${unknownFlag}; use --all or --record`);
const isAll = flags.includes("--all");
const mode = isAll ? "all" : "usual";
const { files, skippedFiles, unknown } = await chooseFiles(named, isAll);
if (unknown.length > 0)
  exitWithUsage(`no test is called ${unknown.join(" or ")}; name a *.test.ts, or a folder`);
if (isAll)
  execFileSync(process.execPath, [join(ROOT, "scripts/prepare.mjs"), "test-all"], { stdio: "inherit" });

const cache = join(ROOT, "node_modules", ".cache");
await mkdir(cache, { recursive: true });
const folder = await mkdtemp(join(cache, "tests-"));
const data = await folderInMemory();
const interruption = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => interruption.abort());

/** @type {import("./test/run-part.mjs").Result[]} */
const results = [];
try {
  await bundleTests({ files, skippedFiles, outdir: folder });
  /** @type {{ endProcessesOf: (run: string) => Promise<void> }} */
  const { endProcessesOf } = await import(pathToFileURL(join(folder, "test/support/processes.js")).href);
  // Some servers run in their own process groups, which Ctrl-C does not reach.
  interruption.signal.addEventListener("abort", () => void endProcessesOf(folder));
  await runAll([...(named.length === 0 ? checkParts() : []), ...testParts({ files, skippedFiles, folder })]);
  await endProcessesOf(folder);
} finally {
  for (const path of [folder, data ?? []].flat())
    await rm(path, { recursive: true, force: true, maxRetries: 10 });
}
if (interruption.signal.aborted) {
  process.stderr.write("\nInterrupted: nothing is left running\n");
  process.exit(1);
}
if (flags.includes("--record")) recordDurations(mode, results, { isComplete: named.length === 0 });
process.stdout.write(`\n${durationTable(results)}\nFinished in ${elapsedSeconds()} s\n`);
for (const { name, failure } of results)
  if (failure !== null) process.stdout.write(`\n──── ${name} ────\n${failure.trim()}\n`);
process.stdout.write(`\n${total("passed")} passed, ${total("failed")} failed, ${total("skipped")} skipped\n`);
process.exitCode = total("failed") > 0 || total("passed") === 0 ? 1 : 0;

/** @param {readonly import("./test/parts.mjs").Part[]} parts */
async function runAll(parts) {
  // Node spends 0.2 s of every start on reading NODE_EXTRA_CA_CERTS, and no test connects to another host.
  const { NODE_EXTRA_CA_CERTS: _certificates, ...inherited } = process.env;
  const env = {
    ...inherited,
    DUCK_TESTS_BUILT: folder,
    DUCK_TEST_RUN: folder,
    ...(data === null ? {} : { DUCK_TESTS_DATA: data }),
    ...(isAll ? { DUCK_TESTS_ALL: "1" } : {}),
  };
  /** @type {Set<string>} */
  const running = new Set();
  const timer = setInterval(() => {
    const line = `${elapsedSeconds()} s: ${results.length} of ${parts.length} parts, ${total("passed")} passed, ${total("failed")} failed; now ${[...running].join(", ")}`;
    process.stdout.write(
      process.stdout.isTTY ? `\r\x1b[K${line.slice(0, process.stdout.columns - 1)}` : `${line}\n`,
    );
  }, PROGRESS_EVERY_MS);
  await schedule(parts, {
    seconds: recordedSeconds(mode),
    signal: interruption.signal,
    run: async (part) => {
      running.add(part.name);
      results.push(await runPart(part, { folder, env }));
      running.delete(part.name);
    },
  }).finally(() => clearInterval(timer));
  if (process.stdout.isTTY) process.stdout.write("\r\x1b[K");
}

/**
 * Creates an in-memory folder for server data, or returns null if that is not possible. While another test unpacks
 * packages, an fsync on disk takes seconds, which makes a leader step down.
 */
async function folderInMemory() {
  try {
    const { bavail, bsize } = await statfs(MEMORY);
    const mayExecute = !new RegExp(` ${MEMORY} .*noexec`).test(readFileSync("/proc/mounts", "utf8"));
    if (!mayExecute || bavail * bsize < MEMORY_FREE_BYTES) return null;
    const path = await mkdtemp(join(MEMORY, "duck-"));
    // Some servers run as other users.
    await chmod(path, 0o755);
    return path;
  } catch {
    return null;
  }
}

/** @param {"passed" | "failed" | "skipped"} outcome */
function total(outcome) {
  return results.reduce((sum, result) => sum + result[outcome], 0);
}

function elapsedSeconds() {
  return Math.round((performance.now() - startedMs) / 1_000);
}

/** @param {string} message */
function exitWithUsage(message) {
  process.stderr.write(`error: ${message}\n`);
  process.exit(2);
}
