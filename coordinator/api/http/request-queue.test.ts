import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { test } from "node:test";

import { FairRequestQueue } from "./request-queue.js";

test("a connection with many requests blocks neither other connections nor the event loop", async () => {
  const queue = new FairRequestQueue();
  const [greedy, modest, gone] = [{ destroyed: false }, { destroyed: false }, { destroyed: true }];
  const started: string[] = [];
  const enqueue = (connection: { destroyed: boolean }, name: string) =>
    void queue.waitForTurn(connection).then(() => started.push(name));
  for (const name of ["greedy 1", "greedy 2", "greedy 3"]) enqueue(greedy, name);
  enqueue(gone, "gone");
  enqueue(modest, "modest");

  const byTurn: string[][] = [];
  for (let turn = 0; turn < 6; turn++) {
    await setImmediate();
    byTurn.push(started.splice(0));
  }

  assert.deepEqual(byTurn.flat(), ["greedy 1", "modest", "greedy 2", "greedy 3"]);
  assert.ok(byTurn.every(({ length }) => length <= 1));
});
