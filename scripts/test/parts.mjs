/** Divides the checks and test files into parts. Each part runs in its own process. */
import { readFileSync, writeFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { NEEDS_ALL } from "./skips.mjs";

/**
 * @typedef {object} Part
 * @property {string} name
 * @property {readonly [string, ...string[]]} command
 * @property {"check" | "exclusive" | "shared" | "browser" | "idle" | "background"} lane See schedule.mjs.
 * @property {readonly string[]} files Empty for a static check, which counts as one test.
 * @property {number} seconds The expected duration.
 */

/** @typedef {import("./durations.mjs").Durations} Durations */

export const COLLECT_URL = new URL("collect.mjs", import.meta.url).href;
const REPORTER_URL = new URL("reporter.mjs", import.meta.url).href;
export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const IGNORED_FOLDERS = new Set(["node_modules", "dist", ".git", ".clusterduck", "gen"]);

/** @type {Readonly<Record<string, readonly [string, ...string[]]>>} */
const CHECKS = {
  lint: ["oxlint", "--deny-warnings", "--quiet"],
  types: ["tsc", "-p", "tsconfig.source.json"],
  "web UI types": ["tsc", "-p", "coordinator/web"],
  format: ["oxfmt", "--list-different"],
  "dead code": ["knip", "--no-progress"],
  "proto lint": ["buf", "lint"],
  package: ["publint", "--strict"],
};

/** These are slow, and rarely fail after an edit, so they run with the long tests. */
export const LONG_CHECKS = ["dead code", "package"];

/** These load every core, so the servers of concurrent tests would time out. */
const EXCLUSIVE = new Set(
  ["chaos", "fuzz", "no-false-failure", "redis-host-faults", "stress"].map(
    (name) => `test/long/${name}.test.ts`,
  ),
);

/** These measure or stall their process, or change it for good. */
const OWN_PROCESS =
  /\/(agent-stream|check-exec|check-redis|free-port|grpc-clients|private-apis|process-stall|schedule|stored-data)\.test/;
/** Loading the product costs more CPU time than most files use, so they share a process up to this duration. */
const SHARED_SECONDS = 60;
/** A test that uses less than this share of a core runs in the idle lane. */
const IDLE_CPU_SHARE = 0.15;
/** Tests without a recorded duration get their own process, and start first. */
const UNKNOWN_SECONDS = 3_600;

/** @param {readonly string[]} named Files and folders, relative to the working directory. Empty: all. */
export async function chooseFiles(named) {
  const all = await testFiles(ROOT);
  const unknown = named.filter((name) => !all.some((file) => isNamed(file, name)));
  const files = all.filter((file) => named.length === 0 || named.some((name) => isNamed(file, name)));
  return { files, unknown };
}

/** @param {string} file */
export function isLongFile(file) {
  return file.startsWith("test/long/");
}

/** Tests are timed and scheduled in units: a file under test/, or a source folder. @param {string} file */
export function unitOf(file) {
  const [top = "", next = ""] = file.split("/");
  return top === "test" ? file : ["coordinator", "modules"].includes(top) ? `${top}/${next}` : top;
}

/** @param {string} file @param {string} name */
function isNamed(file, name) {
  const path = relative(ROOT, resolve(name));
  return path === "" || file === path || file.startsWith(`${path}/`);
}

/** @param {string} folder @returns {Promise<string[]>} */
async function testFiles(folder) {
  const found = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory() && !IGNORED_FOLDERS.has(entry.name)) found.push(...(await testFiles(path)));
    else if (entry.isFile() && entry.name.endsWith(".test.ts")) found.push(relative(ROOT, path));
  }
  return found.sort();
}

/** @param {Durations} recorded @returns {Part[]} */
export function checkParts(recorded) {
  return Object.entries(CHECKS).map(([name, [program, ...args]]) => ({
    name,
    command: [join(ROOT, "node_modules", ".bin", program), ...args],
    lane: "check",
    files: [],
    seconds: recorded[name]?.[0] ?? UNKNOWN_SECONDS,
  }));
}

/**
 * @param {{ files: readonly string[], folder: string, hasLongTests: boolean, recorded: Durations }} options `folder`
 *   has the bundles.
 * @returns {Part[]}
 */
export function testParts({ files, folder, hasLongTests, recorded }) {
  /** @param {string} file */
  const isSkipped = (file) => !hasLongTests && isLongFile(file);
  /** @type {{ units: string[], lane: Part["lane"], seconds: number, kind: string }[]} */
  const groups = [];
  for (const unit of new Set(files.map(unitOf))) {
    const lane = isSkipped(unit) ? "shared" : laneOf(unit, recorded);
    // The wall time of a background part is mostly waiting.
    const seconds = isSkipped(unit)
      ? 0
      : (recorded[unit]?.[lane === "background" ? 1 : 0] ?? UNKNOWN_SECONDS);
    const kind = OWN_PROCESS.test(unit) ? unit : unit.startsWith("test/") ? lane : "source";
    const group = groups.find((each) => each.kind === kind && each.seconds + seconds <= SHARED_SECONDS);
    if (group === undefined) groups.push({ units: [unit], lane, seconds, kind });
    else Object.assign(group, { units: [...group.units, unit], seconds: group.seconds + seconds });
  }
  return groups.map(({ units, lane, seconds }, index) => {
    const members = files.filter((file) => units.includes(unitOf(file)));
    const entry = join(folder, `part-${index}.mjs`);
    writeFileSync(entry, entryProgram(members, isSkipped));
    return {
      name: `${units[0]}${units.length > 1 ? ` and ${units.length - 1} more` : ""}`,
      command: [process.execPath, `--test-reporter=${REPORTER_URL}`, entry],
      lane,
      files: members,
      seconds,
    };
  });
}

/** @param {string} unit @param {Durations} recorded @returns {Part["lane"]} */
function laneOf(unit, recorded) {
  if (EXCLUSIVE.has(unit)) return "exclusive";
  if (unit.startsWith("test/") && readFileSync(join(ROOT, unit), "utf8").includes("support/browser.js"))
    return "browser";
  if (unit.startsWith("test/simulation/")) return "background";
  const [seconds, cpuSeconds] = recorded[unit] ?? [0, 0];
  return unit.startsWith("test/") && cpuSeconds < seconds * IDLE_CPU_SHARE ? "idle" : "shared";
}

/** @param {readonly string[]} files @param {(file: string) => boolean} isSkipped */
function entryProgram(files, isSkipped) {
  const quote = JSON.stringify;
  const rows = files.map((file) => {
    const [path, skip] = [`./${file.replace(/ts$/, "js")}`, isSkipped(file) ? NEEDS_ALL : null];
    return `{ name: ${quote(file)}, load: () => import(${quote(path)}), skip: ${quote(skip)} }`;
  });
  // Tests run parts of the daemons, and need the same workarounds for Node's HTTP/2 crashes.
  return `import { applyHttp2Workarounds } from "./common/net/http2-workarounds.js";
import { runFiles } from ${quote(COLLECT_URL)};
applyHttp2Workarounds();
await runFiles([${rows.join(",\n")}]);
`;
}
