import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import { ApiError } from "./api.js";
import { startPolling } from "./polling.js";

function start(t: TestContext, everyMs?: number) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const requests: { resolve: (body: string) => void; reject: (error: unknown) => void }[] = [];
  const shown: unknown[] = [];
  const tab = { isHidden: false };
  const polling = startPolling<string>({
    load: () => new Promise((resolve, reject) => requests.push({ resolve, reject })),
    onData: (body) => shown.push(body),
    onError: (error) => shown.push(error),
    isPaused: () => tab.isHidden,
    everyMs,
  });
  const wait = async (seconds: number) => {
    for (let step = 0; step <= seconds * 4; step++) {
      await nextTurn();
      t.mock.timers.tick(250);
    }
    await nextTurn();
  };
  return { polling, requests, shown, tab, wait };
}

test("many changes during a request cause one more request, after its response", async (t) => {
  const { polling, requests, shown, wait } = start(t);

  for (let change = 0; change < 100; change++) polling.refresh();
  await wait(1);
  assert.equal(requests.length, 1);
  requests[0]?.resolve("old");
  await wait(1);
  requests[1]?.resolve("new");
  await wait(10);

  assert.deepEqual([requests.length, shown], [2, ["old", "new"]]);
});

test("a failed request is retried, and a response after stop() is dropped", async (t) => {
  const { polling, requests, shown, wait } = start(t);

  requests[0]?.reject("refused");
  await wait(4);
  polling.stop();
  requests[1]?.resolve("late");
  await wait(10);

  assert.deepEqual([requests.length, shown], [2, ["refused"]]);
});

test("a refused request is repeated ever more rarely, even if it has an interval", async (t) => {
  const { requests, wait } = start(t, 1_000);

  for (let second = 0; second < 100; second++) {
    requests.at(-1)?.reject(new ApiError(403, "denied", ""));
    await wait(1);
  }

  assert.equal(requests.length, 6);
});

test("a hidden tab does not poll until it is shown again", async (t) => {
  const { polling, requests, tab, wait } = start(t, 1_000);

  tab.isHidden = true;
  requests[0]?.resolve("first");
  await wait(10);
  assert.equal(requests.length, 1);
  tab.isHidden = false;
  polling.refresh();

  assert.equal(requests.length, 2);
});
