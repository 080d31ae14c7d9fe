import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { longTest } from "./effort.js";
import { testProgram } from "./test-program.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

function runFailing(env: Readonly<Record<string, string>> = {}): { text: string; seen: string } {
  const clean = { ...process.env, SEED: "", RUNS: "", DUCK_TESTS_ALL: undefined, ...env };
  const result = spawnSync(process.execPath, testProgram("properties-program"), { cwd: ROOT, env: clean });
  return { text: String(result.stderr), seen: String(result.stdout).trim() };
}

longTest(
  "a property gets the same values in every run and more with --all, unless SEED or RUNS is set",
  () => {
    const one = runFailing();
    const all = runFailing({ DUCK_TESTS_ALL: "1" });
    const other = runFailing({ SEED: "7", RUNS: "50" });

    assert.ok(all.seen.startsWith(one.seen));
    assert.equal(all.seen.split(" ").length, 15);
    assert.equal(one.seen.split(" ").length, 3);
    assert.equal(other.seen.split(" ").length, 50);
    assert.ok(!other.seen.startsWith(one.seen));
  },
);

test("a failing property prints the command that reproduces the failure", () => {
  const { text } = runFailing({ SEED: "7", RUNS: "200" });

  assert.match(text, /Counterexample: \[1000000000\]/);
  assert.match(text, /repeat: SEED=7 RUNS=200 node --import tsx --test \S+properties-program\.[jt]s/);
});

test("a seed that is not a number is rejected", () => {
  assert.match(runFailing({ SEED: "x" }).text, /Cannot use SEED=x: expected a whole number from 0/);
});

test("no test bypasses the shared seed by importing fast-check directly", () => {
  const folders = ["agent", "cli", "common", "coordinator", "modules", "test"];
  const files = folders.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  );
  const direct = files.filter(
    (file) =>
      file.endsWith(".test.ts") && /from ["']fast-check["']/.test(readFileSync(join(ROOT, file), "utf8")),
  );

  assert.deepEqual(direct, []);
});
