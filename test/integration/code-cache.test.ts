/** The V8 code cache of bin/start.js: it is used when it is valid, and never changes what a program does. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { PROGRAMS } from "../../scripts/build.mjs";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { runProgram } from "../support/program.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

test("the build leaves a cache that V8 accepts for every program", () => {
  const programs = Object.keys(PROGRAMS);

  assert.deepEqual(cachedAmong(programs, ROOT), programs);
});

longTest("a bundle that was edited without a change of length runs its new code", async (t) => {
  const { root, bundle, run } = await cachedPackage(t);

  writeFileSync(bundle, readFileSync(bundle, "utf8").replace("old", "new"));

  assert.equal(run(), "new\n");
  assert.deepEqual(cachedAmong(["duckctl"], root), []);
});

longTest("a damaged, truncated, empty or missing cache is ignored silently", async (t) => {
  const { cache, run } = await cachedPackage(t);
  const intact = readFileSync(cache);
  const damaged = Buffer.from(intact);
  damaged.write("bad", intact.indexOf("old"));

  for (const content of [damaged, intact.subarray(0, intact.length >> 1), ""]) {
    writeFileSync(cache, content);
    assert.equal(run(), "old\n");
  }
  rmSync(cache);
  assert.equal(run(), "old\n");
});

longTest("a cache is not used with another Node version, architecture or V8 flag", async (t) => {
  const { root, run } = await cachedPackage(t);
  const pretend = (name: string) =>
    `--import=data:text/javascript,Object.defineProperty(process,"${name}",{value:"other"})`;

  for (const option of [pretend("version"), pretend("arch"), "--no-sparkplug"]) {
    assert.deepEqual(cachedAmong(["duckctl"], root, [option]), [], option);
    assert.equal(run([option]), "old\n");
  }
});

longTest("only the owner may write a cache, and a start writes no file", async (t) => {
  const umask = process.umask(0);
  const { root, cache, run } = await cachedPackage(t).finally(() => process.umask(umask));
  assert.equal(statSync(cache).mode & 0o777, 0o644);

  rmSync(cache);
  run();

  assert.deepEqual(readdirSync(join(root, "dist", "bundles")), ["duckctl.js"]);
});

longTest("an installation succeeds with a warning if the caches cannot be written", async (t) => {
  const { root, cache } = await cachedPackage(t);
  rmSync(cache);

  const { status, stderr } = spawnSync(process.execPath, [join(root, "bin", "write-code-cache.js")], {
    encoding: "utf8",
    env: { TMPDIR: join(root, "missing") },
  });

  assert.equal(status, 0);
  assert.match(stderr, /^warning: Cannot write the code cache, .*missing/);
});

longTest("a coordinator loads code on first use after an upgrade has removed its files", async (t) => {
  const root = await temporaryFolder(t);
  for (const part of ["bin", "dist", "package.json"])
    cpSync(join(ROOT, part), join(root, part), { recursive: true });
  const config = join(root, "clusterduck.yaml");
  writeFileSync(config, `coordinator: { listen: 0, http: 0, data_dir: ${root}/data }`);
  const coordinator = runProgram("duck-coordinator", ["-c", config], process.env, [], root);
  atEnd(t, () => coordinator.kill());
  const { http } = await coordinator.event(({ event }) => event === "coordinator.started");

  for (const part of ["bin", "dist"]) rmSync(join(root, part), { recursive: true });
  const response = await fetch(`http://${String(http)}/api/v1/openapi.json`);

  assert.equal(((await response.json()) as { openapi: string }).openapi, "3.1.0");
});

/** A package whose duckctl prints "old", with a valid cache. */
async function cachedPackage(t: TestContext) {
  const root = await temporaryFolder(t);
  const bundles = join(root, "dist", "bundles");
  cpSync(join(ROOT, "bin"), join(root, "bin"), { recursive: true });
  mkdirSync(bundles, { recursive: true });
  const bundle = join(bundles, "duckctl.js");
  writeFileSync(bundle, '(function () { console.log("old"); })');
  node([join(root, "bin", "write-code-cache.js"), "--record", join(root, "dist"), "duckctl"]);
  assert.deepEqual(cachedAmong(["duckctl"], root), ["duckctl"]);
  const run = (options: readonly string[] = []): string =>
    node([...options, join(root, "bin", "duckctl.js")]);
  return { root, bundle, cache: join(bundles, "duckctl.cache"), run };
}

function cachedAmong(programs: readonly string[], root: string, options: readonly string[] = []): unknown {
  const script = `const [, start, ...programs] = process.argv;
    console.log(JSON.stringify(programs.filter((program) => require(start).compile(program).isCached)));`;
  return JSON.parse(node([...options, "-e", script, join(root, "bin", "start.js"), ...programs]));
}

/** Runs Node, which must succeed without a warning. */
function node(args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", env: {} });
  assert.deepEqual({ status, stderr }, { status: 0, stderr: "" });
  return stdout;
}
