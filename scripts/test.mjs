/**
 * Everything that must hold before a change is taken: types, lint, format, dead code, contract, and the tests.
 * Usage: node scripts/test.mjs [--all] [FILE or FOLDER ...]
 *
 * `--all` adds what takes long: the tests in test/long/, and more seeds and rounds where a test says so (test/support/effort.ts).
 * Tests beside the sources share one process for each part of the tree; those below test/ have one each, for they start servers.
 */
import { build } from "esbuild";
import { spawn } from "node:child_process";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { chmod, mkdir, mkdtemp, readdir, rm, statfs } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const SKIPPED_FOLDERS = new Set(["node_modules", "dist", ".git", ".clusterduck", "gen"]);

const isAll = process.argv.includes("--all");
const cache = join(root, "node_modules", ".cache");

/** Each is one command that prints nothing when all is well. */
const CHECKS = {
  lint: ["oxlint", "--deny-warnings", "--quiet"],
  types: ["tsc", "-p", "."],
  "page's types": ["tsc", "-p", "web"],
  format: ["oxfmt", "--list-different"],
  "dead code": ["knip", "--no-progress"],
  "proto lint": ["buf", "lint"],
  package: ["publint", "--strict"],
};

/** Each takes every processor that there is: what ran beside it would be taken for dead. */
const ALONE = ["fuzz", "no-false-failure", "stress", "tier-partitions"].map(
  (name) => `test/long/${name}.test.ts`,
);
/** Servers' tests wait for half of their time, so twice as many as there are processors keep these busy. */
const SIDE_BY_SIDE = 2 * availableParallelism();
/** Of one part. What takes longer, even on a busy machine, has come to a halt. */
const LONGEST_MS = 30 * 60_000;
const MEMORY = "/dev/shm";
const MEMORY_ROOM_BYTES = 4 * 2 ** 30;
const PROGRESS_EVERY_MS = process.stdout.isTTY ? 500 : 30_000;

/** Node reads a whole file of authorities at every start, for a fifth of a second; no test reaches beyond this host. */
const { NODE_EXTRA_CA_CERTS: _authorities, ...environment } = process.env;

const startedMs = performance.now();
const named = process.argv.slice(2).filter((argument) => !argument.startsWith("--"));
const files = await chooseFiles();

await mkdir(cache, { recursive: true });
const folder = await mkdtemp(join(cache, "tests-"));
const data = await folderInMemory();
const totals = { pass: 0, fail: 0, skipped: 0 };
const failures = [];
const jobs = [...(named.length === 0 ? checkJobs() : []), ...testJobs()];
/** What the tests started; some of it is in sessions of its own, out of Ctrl-C's reach. */
let endAll = async () => undefined;
let isInterrupted = false;
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.once(signal, () => {
    isInterrupted = true;
    jobs.length = 0;
    void endAll();
  });
}
try {
  await buildTests();
  const { endProcessesOf } = await import(pathToFileURL(join(folder, "test/support/processes.js")).href);
  endAll = () => endProcessesOf(folder);
  await runAll();
  await endAll();
} finally {
  for (const made of [folder, data ?? []].flat())
    await rm(made, { recursive: true, force: true, maxRetries: 10 });
}
if (isInterrupted) {
  process.stderr.write("\nInterrupted: nothing is left running\n");
  process.exit(1);
}
for (const { name, output } of failures) process.stdout.write(`\n──── ${name} ────\n${output.trim()}\n`);
process.stdout.write(`\n${totals.pass} passed, ${totals.fail} failed, ${totals.skipped} skipped\n`);
process.exitCode = totals.fail > 0 || totals.pass === 0 ? 1 : 0;

/**
 * For servers' data; null where there is none with room. Beside a test that unpacks packages a sync of the disk takes
 * seconds, for which a leader rightly steps down.
 */
async function folderInMemory() {
  try {
    const { bavail, bsize } = await statfs(MEMORY);
    const mayExecute = !new RegExp(` ${MEMORY} .*noexec`).test(readFileSync("/proc/mounts", "utf8"));
    if (!mayExecute || bavail * bsize < MEMORY_ROOM_BYTES) return null;
    const made = await mkdtemp(join(MEMORY, "duck-"));
    // Some servers run as other users.
    await chmod(made, 0o755);
    return made;
  } catch {
    return null;
  }
}

async function chooseFiles() {
  const all = await testFiles(root);
  const unknown = named.filter((name) => !all.some((file) => isNamed(file, name)));
  if (unknown.length > 0) {
    process.stderr.write(`error: no test is called ${unknown.join(" or ")}; name a *.test.ts, or a folder\n`);
    process.exit(2);
  }
  if (named.length > 0) return all.filter((file) => named.some((name) => isNamed(file, name)));
  return all.filter((file) => isAll || !file.startsWith("test/long/"));
}

function isNamed(file, name) {
  const path = relative(root, join(process.cwd(), name));
  return path === "" || file === path || file.startsWith(`${path}/`);
}

async function testFiles(below) {
  const found = [];
  for (const entry of await readdir(below, { withFileTypes: true })) {
    const path = join(below, entry.name);
    if (entry.isDirectory() && !SKIPPED_FOLDERS.has(entry.name)) found.push(...(await testFiles(path)));
    else if (entry.isFile() && entry.name.endsWith(".test.ts")) found.push(relative(root, path));
  }
  return found.sort();
}

/** All at once: to compile the tree again in each of some hundred processes takes longer than most tests do. */
async function buildTests() {
  const programs = await readdir(join(root, "test", "support"));
  await build({
    absWorkingDir: root,
    entryPoints: [
      ...files,
      "test/support/processes.ts",
      "common/net/http2-handles.ts",
      ...programs.filter((name) => name.endsWith("-program.ts")).map((name) => `test/support/${name}`),
    ],
    outdir: folder,
    outbase: root,
    bundle: true,
    splitting: true,
    packages: "external",
    platform: "node",
    format: "esm",
    target: "node20.19",
    sourcemap: true,
    sourcesContent: false,
    logLevel: "warning",
    plugins: [{ name: "places", setup: keepPlaces }],
  });
}

/** Tests find their files where their source stands, and the product's parts their programs in dist/. */
function keepPlaces({ onLoad, onResolve }) {
  onResolve({ filter: /\/scripts\/\w+\.mjs$/ }, ({ path, resolveDir }) => ({
    path: pathToFileURL(join(resolveDir, path)).href,
    external: true,
  }));
  onLoad({ filter: /\.ts$/ }, ({ path }) => {
    const file = relative(root, path);
    if (file.startsWith("node_modules")) return undefined;
    const isTest = /^(test|bench)\/|\.test\.ts$/.test(file);
    const place = pathToFileURL(isTest ? path : join(root, "dist", "program.js")).href;
    const text = readFileSync(path, "utf8").replaceAll("import.meta.url", JSON.stringify(place));
    return { contents: text, loader: "ts" };
  });
}

function checkJobs() {
  return Object.entries(CHECKS).map(([name, [program, ...args]]) => ({
    name,
    command: [join(root, "node_modules", ".bin", program), ...args],
    isCheck: true,
  }));
}

function testJobs() {
  const groups = new Map();
  for (const file of files) {
    const [top, next = ""] = file.split("/");
    const part = top === "test" ? file : top === "coordinator" ? `${top}/${next}` : top;
    groups.set(part, [...(groups.get(part) ?? []), file]);
  }
  // Those that take longest come first, so that none of them is left for the end.
  const rank = (name) => (name.startsWith("test/long/") ? 0 : name.startsWith("test/") ? 1 : 2);
  return [...groups]
    .sort(([left], [right]) => rank(left) - rank(right))
    .map(([name, members]) => ({
      name,
      command: [process.execPath, "--enable-source-maps", "--test-reporter=spec", entryOf(name, members)],
    }));
}

/** A program that runs the tests of some files one after the other. */
function entryOf(part, members) {
  const entry = join(folder, `${part.replaceAll("/", "-")}.entry.mjs`);
  const imports = members.map((file) => `import "./${file.replace(/ts$/, "js")}";\n`);
  // As in the daemons, whose parts run here: Node would now and then end the whole process.
  const keep = 'import { keepHttp2Handles } from "./common/net/http2-handles.js";\nkeepHttp2Handles();\n';
  writeFileSync(entry, imports.join("") + keep);
  return entry;
}

async function runAll() {
  const count = jobs.length;
  const running = new Set();
  const work = async (queue) => {
    for (let job = queue.shift(); job !== undefined; job = queue.shift()) {
      running.add(job.name);
      take(job, await run(job));
      running.delete(job.name);
    }
  };
  const tell = () => {
    const seconds = Math.round((performance.now() - startedMs) / 1_000);
    const done = count - jobs.length - running.size;
    const line = `${seconds} s: ${done} of ${count} parts, ${totals.pass} passed, ${totals.fail} failed; now ${[...running].join(", ")}`;
    process.stdout.write(
      process.stdout.isTTY ? `\r\x1b[K${line.slice(0, process.stdout.columns - 1)}` : `${line}\n`,
    );
  };
  const timer = setInterval(tell, PROGRESS_EVERY_MS);
  for (const name of ALONE) {
    const at = jobs.findIndex((job) => job.name === name);
    if (at >= 0) await work(jobs.splice(at, 1));
  }
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, () => work(jobs)));
  clearInterval(timer);
  if (process.stdout.isTTY) process.stdout.write("\r\x1b[K");
}

function take({ name, isCheck = false }, { code, output }) {
  const total = (word) => Number(new RegExp(`^ℹ ${word} (\\d+)`, "m").exec(output)?.[1] ?? 0);
  const fail = total("fail") + total("cancelled");
  totals.pass += isCheck && code === 0 ? 1 : total("pass");
  // A process that ended before it could count has failed too.
  totals.fail += fail === 0 && code !== 0 ? 1 : fail;
  totals.skipped += total("skipped") + total("todo");
  if (code === 0) return;
  failures.push({ name, output: output.slice(Math.max(0, output.indexOf("✖ failing tests:"))) });
}

/** Its output goes to a file: a pipe would stay open for as long as any server that a failed test left behind. */
function run({ name, command: [program, ...args] }) {
  const file = join(folder, `${name.replaceAll("/", "-")}.log`);
  const output = openSync(file, "w");
  const child = spawn(program, args, {
    cwd: root,
    stdio: ["ignore", output, output],
    env: {
      ...environment,
      DUCK_TESTS_BUILT: folder,
      DUCK_TEST_RUN: folder,
      ...(data === null ? {} : { DUCK_TESTS_DATA: data }),
      ...(isAll ? { DUCK_TESTS_ALL: "1" } : {}),
    },
    timeout: LONGEST_MS,
    killSignal: "SIGKILL",
  });
  closeSync(output);
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("exit", (code, signal) => {
      const words = signal === null ? "" : `\n${name} was ended by ${signal}\n`;
      resolve({ code: code ?? 1, output: readFileSync(file, "utf8") + words });
    });
  });
}
