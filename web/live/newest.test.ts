import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as later } from "node:timers/promises";

import { newestOnly } from "./newest.js";

test("an answer that was overtaken does not take the place of a newer one", async () => {
  const newest = newestOnly();
  const taken: string[] = [];
  const answers = [Promise.resolve("first"), later("second"), Promise.resolve("third")];

  await Promise.all(answers.map((asked) => newest(asked, (answer) => taken.push(answer))));

  assert.deepEqual(taken, ["first", "third"]);
});
