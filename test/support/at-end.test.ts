import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { atEnd, temporaryFolder } from "./at-end.js";

test("cleanups run sequentially in reverse order of registration", async () => {
  const { t, end } = fakeTest();
  const ended: string[] = [];
  const folder = await temporaryFolder(t);
  atEnd(t, async () => {
    await delay(5);
    // Simulates a server that creates its socket file while it is being stopped.
    writeFileSync(join(folder, "socket"), "");
    ended.push("server");
  });
  atEnd(t, () => ended.push("client"));

  await end();

  assert.deepEqual(ended, ["client", "server"]);
  assert.equal(existsSync(folder), false);
});

test("a failing cleanup fails the test, and the other cleanups still run", async () => {
  const { t, end } = fakeTest();
  const ended: string[] = [];
  atEnd(t, () => ended.push("folder"));
  atEnd(t, () => {
    throw new Error("it did not stop");
  });

  await assert.rejects(end(), /it did not stop/);

  assert.deepEqual(ended, ["folder"]);
});

/** A test context that the caller ends. As in node:test, its hooks run in the order of registration. */
function fakeTest() {
  const hooks: (() => unknown)[] = [];
  const after = (hook: unknown): void => void hooks.push(hook as () => unknown);
  return {
    t: { after },
    end: async (): Promise<void> => {
      for (const hook of hooks) await hook();
    },
  };
}
