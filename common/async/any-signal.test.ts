import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { underEither } from "./any-signal.js";

test("work ends with the first signal, with its reason, and nothing of it stays", async () => {
  const [life, turn] = [new AbortController(), new AbortController()];
  const reason = new Error("enough");

  const ended = underEither(
    [life.signal, turn.signal],
    (signal) => new Promise((resolve) => signal.addEventListener("abort", () => resolve(signal.reason))),
  );
  turn.abort(reason);

  assert.equal(await ended, reason);
  assert.equal(getEventListeners(life.signal, "abort").length, 0);
  assert.equal(await underEither([life.signal, turn.signal], async ({ aborted }) => aborted), true);
});
