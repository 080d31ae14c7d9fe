import assert from "node:assert/strict";
import { test } from "node:test";
import { startOnDamagedDisks } from "../fuzz/damaged-disk.js";
import { fuzz } from "../fuzz/fuzz.js";
import { effort } from "../support/effort.js";

const SEED = Number(process.env["SEED"] ?? 1);

test("under fuzzed input, coordinators and agents stay alive and correct", async (t) => {
  const durationMs = effort("SECONDS", { usual: 60, all: 60 }) * 1_000;
  const { findings, conversations } = await fuzz(t, {
    seed: SEED,
    durationMs,
    only: [],
    checksSpeed: false,
    onProgress: (line) => t.diagnostic(line),
  });

  assert.deepEqual(findings, [], "repeat: node --import tsx test/bench/fuzz.ts --only ENTRANCE --seed FIRST");
  assert.ok(conversations.size > 0);
  for (const [name, count] of conversations) assert.ok(count > 10, `${name}: ${count} conversations`);
});

test("a coordinator with damaged files either starts, or names the damaged file and the remedy", async (t) => {
  const { starts, findings } = await startOnDamagedDisks(t, { seed: SEED, durationMs: 20_000 });

  assert.deepEqual(findings, []);
  assert.ok(starts > 2, `${starts} starts`);
});
