import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import type { Clock } from "../../../common/async/clock.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { bundleFixture, outcomeOf } from "../../../test/support/delivery-fixtures.js";
import type { Bundle } from "../applier.js";
import { createApplyQueue } from "./apply-queue.js";

const signal = new AbortController().signal;

test("non-urgent updates are coalesced, and every caller gets the outcome of the newest", async () => {
  const { queue, executed } = harness({ quietMs: 20, quietMaxMs: 200 });

  const outcomes = await Promise.all([1, 2, 3].map((index) => queue.submit(bundle(index), signal)));

  assert.deepEqual(executed, ["g3"]);
  assert.deepEqual(new Set(outcomes.map((each) => each.wantedGeneration)), new Set(["g3"]));
});

test("an urgent update ends the debounce wait", async () => {
  const { queue, executed } = harness({ quietMs: 60_000, quietMaxMs: 60_000 });

  void queue.submit(bundle(1), signal);
  await queue.submit(bundle(2, true), signal);

  assert.deepEqual(executed, ["g2"]);
});

test("a continuous stream of updates waits no longer than the maximum", async () => {
  const clock = new VirtualClock();
  const { queue, executed } = harness({ quietMs: 40, quietMaxMs: 100, clock });

  for (let index = 1; index <= 30; index++) {
    void queue.submit(bundle(index), signal);
    await clock.advance(5);
  }

  assert.deepEqual(executed, ["g20"]);
});

test("an older bundle that arrives late does not replace the newer one", async () => {
  const { queue, executed } = harness({ quietMs: 10, quietMaxMs: 100 });

  await Promise.all([queue.submit(bundle(5), signal), queue.submit(bundle(4), signal)]);

  assert.deepEqual(executed, ["g5"]);
});

test("updates run one at a time, and only the newest of those waiting is applied", async () => {
  let open: () => void = () => undefined;
  const gate = new Promise<void>((resolve) => (open = resolve));
  const { queue, executed } = harness({ quietMs: 0, quietMaxMs: 0, gate });

  const first = queue.submit(bundle(1, true), signal);
  while (executed.length === 0) await systemClock.sleep(1);
  const rest = [2, 3].map((index) => queue.submit(bundle(index, true), signal));
  assert.equal(queue.hasNewer(), true);
  open();
  await Promise.all([first, ...rest]);

  assert.deepEqual(executed, ["g1", "g3"]);
});

test("a new primary preempts the running change, and stays marked when a later bundle replaces it", async () => {
  const seen: string[] = [];
  const queue = createApplyQueue({
    clock: systemClock,
    quietMs: 0,
    quietMaxMs: 0,
    execute: async (wanted) => {
      seen.push(`${wanted.generation} ${wanted.hasNewPrimary === true} ${queue.preemption().aborted}`);
      if (wanted.generation === "g1") await systemClock.sleep(600_000, queue.preemption());
      return outcomeOf(wanted);
    },
  });
  void queue.submit(bundle(1, true), signal);
  while (seen.length === 0) await systemClock.sleep(1);

  void queue.submit({ ...bundle(2, true), hasNewPrimary: true }, signal);
  await queue.submit(bundle(3), signal);

  assert.deepEqual(seen, ["g1 false false", "g3 true false"]);
});

test("after an update with a new primary fails, no timer delays the next update, but only that one", async () => {
  const seen: string[] = [];
  const queue = createApplyQueue({
    clock: new VirtualClock(),
    quietMs: 600_000,
    quietMaxMs: 600_000,
    execute: async (wanted) => {
      seen.push(`${wanted.generation} ${wanted.hasNewPrimary === true}`);
      return { ...outcomeOf(wanted), error: "HAProxy does not respond" };
    },
  });

  await queue.submit({ ...bundle(1, true), hasNewPrimary: true }, signal);
  void queue.submit(bundle(2), signal);
  await systemClock.sleep(1);
  await queue.submit(bundle(3, true), signal);

  assert.deepEqual(seen, ["g1 true", "g2 true", "g3 false"]);
});

test("an update that takes over the reload of an urgent one is not debounced", async () => {
  const clock = new VirtualClock();
  const executed: string[] = [];
  const execute = async (wanted: Bundle) => {
    executed.push(wanted.generation);
    await clock.sleep(10);
    return { ...outcomeOf(wanted), error: "The reload was skipped" };
  };
  const queue = createApplyQueue({ clock, quietMs: 1_000, quietMaxMs: 1_000, execute });

  void queue.submit(bundle(1, true), signal);
  await clock.advance(5);
  void queue.submit(bundle(2), signal);
  await clock.advance(50);

  assert.deepEqual(executed, ["g1", "g2"]);
});

function harness(options: {
  readonly quietMs: number;
  readonly quietMaxMs: number;
  readonly gate?: Promise<void>;
  readonly clock?: Clock;
}) {
  const executed: string[] = [];
  const queue = createApplyQueue({
    clock: systemClock,
    ...options,
    execute: async (wanted) => {
      executed.push(wanted.generation);
      await options.gate;
      return outcomeOf(wanted);
    },
  });
  return { queue, executed };
}

function bundle(index: number, isUrgent = false): Bundle {
  return bundleFixture(`g${index}`, { fencing: { term: 1, index }, isUrgent });
}

test("an urgent update ends the wait of an older one", async () => {
  let waitEnded: AbortSignal | undefined;
  const queue = createApplyQueue({
    clock: systemClock,
    quietMs: 0,
    quietMaxMs: 0,
    execute: async (wanted) => {
      if (waitEnded === undefined) await systemClock.sleep(10_000, (waitEnded = queue.preemption()));
      return outcomeOf(wanted);
    },
  });
  void queue.submit(bundle(1, true), signal);
  await systemClock.sleep(1);

  assert.equal(waitEnded?.aborted, false);
  await queue.submit(bundle(2, true), signal);
  assert.equal(waitEnded?.aborted, true);
});

test("a skipped update keeps its own outcome if the next bundle is an older one", async () => {
  const clock = new VirtualClock();
  const execute = async (wanted: Bundle) => {
    await clock.sleep(10);
    return { ...outcomeOf(wanted), isUnfinished: wanted.generation === "g2" };
  };
  const queue = createApplyQueue({ clock, quietMs: 0, quietMaxMs: 0, execute });

  const newer = queue.submit(bundle(2), signal);
  await clock.advance(5);
  void queue.submit(bundle(1), signal);
  await clock.advance(50);

  assert.deepEqual(await newer, outcomeOf(bundle(2)));
});
