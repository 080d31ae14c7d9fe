import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { withAnySignal, untilAborted } from "./any-signal.js";

test("the work is aborted with the reason of the first aborted signal, and no listener remains", async () => {
  const [longLived, shortLived] = [new AbortController(), new AbortController()];
  const reason = new Error("enough");

  const ended = withAnySignal(
    [longLived.signal, shortLived.signal],
    (signal) => new Promise((resolve) => signal.addEventListener("abort", () => resolve(signal.reason))),
  );
  shortLived.abort(reason);

  assert.equal(await ended, reason);
  assert.equal(getEventListeners(longLived.signal, "abort").length, 0);
  assert.equal(
    await withAnySignal([longLived.signal, shortLived.signal], async ({ aborted }) => aborted),
    true,
  );
});

test("untilAborted() resolves after the abort, also if that came first", async () => {
  const stopping = new AbortController();
  const early = untilAborted(stopping.signal);
  assert.equal(await Promise.race([early, Promise.resolve("waiting")]), "waiting");

  stopping.abort();

  assert.deepEqual(await Promise.all([early, untilAborted(stopping.signal)]), [null, null]);
});
