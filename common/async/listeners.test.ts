import assert from "node:assert/strict";
import { test } from "node:test";
import { Listeners } from "./listeners.js";

test("a listener's error is thrown unless there is a handler, and a removed listener is not called", () => {
  const listeners = new Listeners<number>();
  const seen: unknown[] = [];
  const remove = listeners.add(() => assert.fail("broken"));
  listeners.add((value) => seen.push(value));

  assert.throws(() => listeners.notify(1), /broken/);
  listeners.notify(2, () => seen.push("error"));
  remove();
  listeners.notify(3);

  assert.deepEqual(seen, ["error", 2, 3]);
});
