import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as later } from "node:timers/promises";

import { newestOnly } from "./newest.js";

test("a late response does not replace the response to a newer request", async () => {
  const newest = newestOnly();
  const taken: string[] = [];
  const answers = [Promise.resolve("first"), later("second"), Promise.resolve("third")];

  await Promise.all(answers.map((request) => newest(request, (answer) => taken.push(answer))));

  assert.deepEqual(taken, ["first", "third"]);
});
