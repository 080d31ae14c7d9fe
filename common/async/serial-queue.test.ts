import assert from "node:assert/strict";
import { test } from "node:test";
import { nextTurn } from "./next-turn.js";
import { serialQueue } from "./serial-queue.js";

test("a task waits for the previous one, and runs although that one fails", async () => {
  const enqueue = serialQueue();
  let hasEnded = false;

  const first = enqueue(async () => {
    await nextTurn();
    hasEnded = true;
    throw new Error("failed");
  });
  const second = enqueue(async () => hasEnded);

  await assert.rejects(first, /failed/);
  assert.equal(await second, true);
});
