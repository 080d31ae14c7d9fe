import assert from "node:assert/strict";
import { test } from "node:test";
import { CheckRun } from "./run.js";

test("a run passes its signal on once it has settled, and cannot abort the next user", async () => {
  const first = startRun();
  const overlapping = startRun();
  await first.pass();

  const next = startRun();
  first.run.abort();

  assert.notEqual(overlapping.signal, first.signal);
  assert.equal(next.signal, first.signal);
  assert.equal(next.signal?.aborted, false);
});

test("an aborted signal is not passed on, even if its check passes", async () => {
  const late = startRun();
  late.run.abort();

  await late.pass();

  assert.throws(() => late.signal?.throwIfAborted(), { name: "AbortError" });
  assert.equal(startRun().signal?.aborted, false);
});

function startRun() {
  const run = new CheckRun({ onSettled: () => {}, onDue: () => {} }, 0, 1_000);
  const started = { run, signal: null as AbortSignal | null, pass: async () => {} };
  run.start({
    run: (signal) =>
      new Promise((resolve) => {
        started.signal = signal;
        started.pass = async () => resolve({ outcome: "passed", latencyMs: 1 });
      }),
    close: () => {},
  });
  return started;
}
