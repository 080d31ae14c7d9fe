import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { openSocketPairs } from "../../test/support/socket-pairs.js";
import { blockEventLoop } from "../../test/support/stall.js";
import { fc } from "../../test/support/properties.js";
import { systemClock } from "./clock.js";
import { Deadline, raceDeadline, RunningTime, withDeadline } from "./deadline.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";

function start(durationMs: number) {
  const clock = new VirtualClock({ startMs: 0, turns: 0 });
  const expiredMs: number[] = [];
  const cancel = clock.deadline(durationMs, () => expiredMs.push(clock.monotonicMs()));
  return { clock, expiredMs, cancel };
}

test("without a stall a deadline expires once, exactly after its duration", async () => {
  for (const durationMs of [0, 1, 19.5, 100, 1_234, 3_600_000]) {
    const { clock, expiredMs } = start(durationMs);

    await clock.advance(2 * durationMs + 1);

    assert.deepEqual([expiredMs, clock.pendingTimers], [[durationMs], 0]);
  }
});

test("a stall of any length, at any time, leaves the peer its time but for one step", async () => {
  for (const beforeMs of [0, 500, 900]) {
    for (const stallMs of [50, 990, 7_200_000]) {
      const { clock, expiredMs } = start(1_000);

      await clock.advance(beforeMs);
      clock.stall(stallMs);
      await clock.advance(1_000);

      assert.deepEqual(expiredMs, [1_000 + stallMs - 30], `${stallMs} ms after ${beforeMs} ms`);
    }
  }
});

test("under any overload a deadline expires, no earlier than a timer and within its bound", async () => {
  const cycle = fc.record({ stallMs: fc.nat(5_000), runMs: fc.nat(50) });
  await fc.assert(
    fc.asyncProperty(fc.array(cycle, { minLength: 1 }), async (cycles) => {
      const { clock, expiredMs } = start(1_000);
      const boundMs = 4_000 + 2 * Math.max(...cycles.map(({ stallMs }) => stallMs));

      while (clock.monotonicMs() <= boundMs) {
        for (const { stallMs, runMs } of cycles) {
          clock.stall(stallMs);
          await clock.advance(runMs + 1);
        }
      }

      const [atMs = Infinity] = expiredMs;
      assert.ok(atMs >= 1_000 && atMs <= boundMs, `${atMs} ms`);
    }),
  );
});

test("a cancelled deadline leaves no timer, and does not expire while it waits for input", async () => {
  const early = start(1_000);
  await early.clock.advance(500);
  early.cancel();
  assert.equal(early.clock.pendingTimers, 0);

  const { clock, expiredMs, cancel } = start(10);
  clock.after(15, cancel);
  clock.stall(1_000);
  await clock.advance(1_000);

  assert.deepEqual(expiredMs, []);
});

test("the remaining time and the running time leave out a stall, also before a timer has noticed it", async () => {
  const clock = new VirtualClock({ startMs: 0 });
  const deadline = new Deadline(clock, 1_000, () => undefined);
  const time = new RunningTime(clock, 20);

  clock.stall(60_000);
  assert.deepEqual([deadline.remainingMs, time.nowMs()], [970, 30]);
  time.tick();
  await clock.advance(20);

  assert.deepEqual([deadline.remainingMs, time.nowMs()], [950, 50]);
});

test("raceDeadline() and withDeadline() report the expiry, and leave no timer otherwise", async () => {
  const clock = new VirtualClock();
  assert.equal(await raceDeadline(clock, 100, Promise.resolve("reply"), "silent"), "reply");
  await assert.rejects(raceDeadline(clock, 100, Promise.reject(new Error("refused")), "silent"), /refused/);
  assert.equal(await withDeadline(clock, 100, async (expired) => expired.aborted), false);
  assert.equal(clock.pendingTimers, 0);

  const raced = raceDeadline(clock, 100, new Promise(() => undefined), "silent");
  const aborted = withDeadline(clock, 100, (expired) =>
    once(expired, "abort").then(() => String(expired.reason)),
  );
  await clock.advance(100);

  assert.deepEqual([await raced, await aborted], ["silent", "TimeoutError: no response within 100 ms"]);
});

test("a response and the end of its connection that arrive while the event loop is blocked are read first", async (t) => {
  const { lines, close } = await openSocketPairs(1);
  t.after(close);
  const { near, far } = lines[0]!;
  const seen: string[] = [];
  near.once("data", () => seen.push("response")).once("end", () => seen.push("end"));

  await new Promise<void>((resolve) => {
    // Timers follow an immediate before anything is read. The deadline has one step, so no stall extends it.
    setImmediate(() => {
      systemClock.deadline(5, () => resolve(void seen.push("expired")));
      far.end("response");
      blockEventLoop(50);
    });
  });

  assert.deepEqual(seen, ["response", "end", "expired"]);
});

test("a blocked event loop extends a deadline, and one that is blocked in every turn does not prevent it", async () => {
  const seen: string[] = [];
  systemClock.deadline(100, () => seen.push("deadline"));
  blockEventLoop(150);
  await systemClock.sleep(10);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(seen.length, 0);

  let turns = 0;
  for (; seen.length === 0; turns++) {
    blockEventLoop(40);
    await new Promise((resolve) => setImmediate(resolve));
  }

  assert.ok(turns <= 5 + 2, `${turns} turns, for five steps and two turns of input`);
});

test("a restart grants the full duration, even from the last pending input, but not after a cancellation", async () => {
  const clock = new VirtualClock({ startMs: 0, turns: 0 });
  const expiredMs: number[] = [];
  const afterInput = (callback: () => void): void => {
    if (clock.monotonicMs() === 150) deadline.restart();
    callback();
  };
  const deadline = new Deadline(clock, 100, () => expiredMs.push(clock.monotonicMs()), { afterInput });

  await clock.advance(50);
  deadline.restart();
  await clock.advance(1_000);
  deadline.cancel();
  deadline.restart();

  assert.deepEqual([expiredMs, clock.pendingTimers], [[250], 0]);
});
