/**
 * Installs and builds what an npm command needs in a fresh clone. Requires only Node and npm.
 * Usage: node scripts/prepare.mjs start|test|test-long|test-all|package|pack|install
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

import { removeLinkToTemporaryClone } from "./git-install.mjs";
import { findCommand, hasApt } from "./programs/find.mjs";
import { installPrograms } from "./programs/install.mjs";
import { isRoot, testPrograms } from "./programs/table.mjs";
import { downloadForPackageTests } from "./package-test-downloads.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const MINIMUM_NODE = /** @type {const} */ ([20, 19]);

const PURPOSES = ["start", "test", "test-long", "test-all", "package", "pack", "install"];
const purpose = process.argv[2] ?? "";
if (!PURPOSES.includes(purpose)) fail(`usage: node scripts/prepare.mjs ${PURPOSES.join("|")}`);

requireNode();
if (purpose === "start" || purpose.startsWith("test")) requireLinux();
// Only test-all includes the large downloads of the packaging tests.
if (purpose === "test-long" || purpose === "test-all") {
  await installPrograms(testPrograms(true));
  if (purpose === "test-all" && process.env["DUCK_TESTS_INSTALL"] !== "0") downloadForPackageTests();
  process.exit(0);
}
if (purpose === "install") removeLinkToTemporaryClone(root);
if (!hasModules()) installModules();
// A package is always built afresh, so that it names the current commit.
if (purpose.startsWith("pack") || !isBuilt()) await build();
// Node may have been upgraded since the build.
else run(process.execPath, ["bin/write-code-cache.js"]);
if (purpose === "test") await installPrograms(testPrograms(false));
// The demo runs without these programs, and explains how to install them.
if (purpose === "start" && isRoot && hasApt()) {
  const hasValkey = findCommand(["valkey-server"], process.env["PATH"]?.split(delimiter)) !== null;
  await installPrograms(hasValkey ? ["haproxy"] : ["redis-server", "haproxy"]);
}

function requireLinux() {
  if (process.platform === "linux") return;
  const linux =
    process.platform === "win32" ? "WSL 2 (wsl --install)" : "a Linux virtual machine or container";
  fail(
    `clusterduck needs Linux, and this system is ${process.platform}\n  Clone the repository inside ${linux}, and run this command there`,
  );
}

function requireNode() {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  const isSupported = major > MINIMUM_NODE[0] || (major === MINIMUM_NODE[0] && minor >= MINIMUM_NODE[1]);
  if (!isSupported)
    fail(`Node ${MINIMUM_NODE.join(".")} or newer is needed, this is ${process.versions.node}`);
}

function hasModules() {
  // A running `npm install` may have just filled node_modules, and `npm ci` would delete its work.
  if (purpose === "install") return existsSync(join(root, "node_modules", "esbuild"));
  const installed = join(root, "node_modules", ".package-lock.json");
  return (
    existsSync(installed) &&
    statSync(installed).mtimeMs >= newestMtimeMs(["package-lock.json", "package.json"])
  );
}

function installModules() {
  process.stderr.write("Installing dependencies ...\n");
  // An outer `npm install --global` passes its options down in the environment.
  const here = ["--global=false", "--location=project", `--prefix=${root}`, "--dry-run=false"];
  const quiet = ["--no-fund", "--no-audit", "--loglevel=error"];
  run("npm", ["ci", "--include=dev", "--include=optional", "--ignore-scripts", ...here, ...quiet]);
}

function isBuilt() {
  const built = join(root, "dist", "duck-coordinator.js");
  const sources = [
    "agent",
    "bin/src",
    "cli",
    "common",
    "coordinator",
    "proto",
    "modules",
    "scripts/build.mjs",
    "scripts/bundle.mjs",
    "scripts/sbom",
    "package-lock.json",
  ];
  return existsSync(built) && statSync(built).mtimeMs >= newestMtimeMs(sources);
}

async function build() {
  process.stderr.write("Building the programs ...\n");
  const { buildPrograms } = await import("./build.mjs");
  await buildPrograms();
}

/** Modification time of the newest file below the given paths, milliseconds. @param {readonly string[]} paths */
function newestMtimeMs(paths) {
  return Math.max(0, ...paths.map((path) => newestBelow(join(root, path))));
}

/** @param {string} path @returns {number} */
function newestBelow(path) {
  if (!existsSync(path)) return 0;
  const stat = statSync(path);
  if (!stat.isDirectory()) return stat.mtimeMs;
  return Math.max(0, ...readdirSync(path).map((name) => newestBelow(join(path, name))));
}

/** @param {string} program @param {readonly string[]} args */
function run(program, args) {
  const { status, error } = spawnSync(program, args, { cwd: root, stdio: ["ignore", 2, 2] });
  if (error !== undefined) fail(`Cannot run ${program}: ${error.message}`);
  if (status !== 0) fail(`${program} ${args[0]} failed with exit code ${status}`);
}

/** @param {string} message */
function fail(message) {
  process.stderr.write(`error: ${message}\n`);
  process.exit(1);
}
