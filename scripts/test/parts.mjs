/** Divides the checks and test files into parts. Each part runs in its own process. */
import { writeFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * @typedef {object} Part
 * @property {string} name
 * @property {readonly [string, ...string[]]} command
 * @property {"exclusive" | "shared" | "background"} lane See schedule.mjs.
 * @property {boolean} isCheck It counts as one test, which passes if the command exits with 0.
 */

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const IGNORED_FOLDERS = new Set(["node_modules", "dist", ".git", ".clusterduck", "gen"]);

/** @type {Readonly<Record<string, readonly [string, ...string[]]>>} */
const CHECKS = {
  lint: ["oxlint", "--deny-warnings", "--quiet"],
  types: ["tsc", "-p", "tsconfig.source.json"],
  "web UI types": ["tsc", "-p", "web"],
  format: ["oxfmt", "--list-different"],
  "dead code": ["knip", "--no-progress"],
  "proto lint": ["buf", "lint"],
  package: ["publint", "--strict"],
};

/** These load every core, so the servers of concurrent tests would time out. */
const EXCLUSIVE = new Set(
  ["fuzz", "no-false-failure", "redis-host-faults", "stress", "tier-partitions"].map(
    (name) => `test/long/${name}.test.ts`,
  ),
);

/**
 * @param {readonly string[]} named Files and folders, relative to the working directory. Empty: all.
 * @param {boolean} isAll
 */
export async function chooseFiles(named, isAll) {
  const all = await testFiles(ROOT);
  const unknown = named.filter((name) => !all.some((file) => isNamed(file, name)));
  const skippedFiles = named.length > 0 || isAll ? [] : all.filter((file) => file.startsWith("test/long/"));
  const files = all.filter((file) =>
    named.length > 0 ? named.some((name) => isNamed(file, name)) : !skippedFiles.includes(file),
  );
  return { files, skippedFiles, unknown };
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

/** @returns {Part[]} */
export function checkParts() {
  return Object.entries(CHECKS).map(([name, [program, ...args]]) => ({
    name,
    command: [join(ROOT, "node_modules", ".bin", program), ...args],
    lane: "background",
    isCheck: true,
  }));
}

/**
 * Files under test/ start servers and get a process each. Unit tests share one process per source folder.
 * @param {{ files: readonly string[], skippedFiles: readonly string[], folder: string }} options `folder` has the bundles.
 * @returns {Part[]}
 */
export function testParts({ files, skippedFiles, folder }) {
  /** @type {Map<string, readonly string[]>} */
  const groups = new Map(skippedFiles.length === 0 ? [] : [["test/long (skipped)", skippedFiles]]);
  for (const file of files) {
    const [top = "", next = ""] = file.split("/");
    const name = top === "test" ? file : top === "coordinator" ? `${top}/${next}` : top;
    groups.set(name, [...(groups.get(name) ?? []), file]);
  }
  return [...groups].map(([name, members]) => ({
    name,
    command: [process.execPath, "--enable-source-maps", "--test-reporter=spec", entry(folder, name, members)],
    lane: EXCLUSIVE.has(name) ? "exclusive" : name.startsWith("test/simulation/") ? "background" : "shared",
    isCheck: false,
  }));
}

/**
 * Writes a program that runs the tests of some files in turn.
 * @param {string} folder @param {string} name @param {readonly string[]} members
 */
function entry(folder, name, members) {
  const path = join(folder, `${name.replaceAll("/", "-")}.entry.mjs`);
  const imports = members.map((file) => `import "./${file.replace(/ts$/, "js")}";\n`);
  // Tests run parts of the daemons, and need the same workaround for Node's HTTP/2 crash.
  const keep = 'import { keepHttp2Handles } from "./common/net/http2-handles.js";\nkeepHttp2Handles();\n';
  writeFileSync(path, imports.join("") + keep);
  return path;
}
