import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { leaderClock, leaderTime, steadyClock } from "./leader-clock.js";

const DAY_MS = 86_400_000;

test("leaderClock continues from the newest timestamp when the host's clock is set back", async () => {
  const host = new VirtualClock();
  const stampMs = host.wallMs() + 500;
  const clock = leaderClock(host, () => stampMs);
  const beforeMs = clock.wallMs();

  host.stepWall(-3_600_000);
  await host.advance(1_000);

  assert.equal(beforeMs, stampMs);
  assert.equal(clock.wallMs(), stampMs + 1_000);
});

test("leaderClock follows the host's clock when it is set forward", () => {
  const host = new VirtualClock();
  const clock = leaderClock(host, () => 0);

  host.stepWall(60_000);

  assert.equal(clock.wallMs(), host.wallMs());
});

test("leaderClock returns whole milliseconds while it is ahead of the host's clock", async () => {
  const host = new VirtualClock();
  const stampMs = host.wallMs() + 500;
  const clock = leaderClock(host, () => stampMs);
  clock.wallMs();

  await host.advance(1.3);

  assert.equal(clock.wallMs(), stampMs + 1);
});

test("leader time follows monotonic time and committed stamps, never the wall clock", () => {
  let [atMs, stampMs] = [500, 0];
  const timeMs = leaderTime({ wallMs: () => 1_000_000, monotonicMs: () => atMs }, () => stampMs);

  [atMs, stampMs] = [1_500, 0];
  assert.equal(timeMs(), 1_001_000);
  [atMs, stampMs] = [1_600, 9_000_000];
  assert.equal(timeMs(), 9_000_000);
  [atMs, stampMs] = [1_700, 1_000_000];
  assert.equal(timeMs(), 9_000_100);
});

test("steadyClock ignores changes of the host's clock in either direction", async () => {
  const host = new VirtualClock();
  const clock = steadyClock(host, () => host.monotonicMs());
  const startMs = clock.wallMs();

  host.stepWall(DAY_MS);
  await host.advance(5_000);
  const aheadMs = clock.wallMs();
  host.stepWall(-2 * DAY_MS);
  await host.advance(5_000);

  assert.equal(aheadMs - startMs, 5_000);
  assert.equal(clock.wallMs() - startMs, 10_000);
});

test("steadyClock returns whole milliseconds", async () => {
  const host = new VirtualClock();
  const clock = steadyClock(host, () => host.monotonicMs() + 0.3);

  await host.advance(1_500.4);

  assert.ok(Number.isInteger(clock.wallMs()));
});

test("steadyClock counts the time during which the host was suspended", async () => {
  const host = new VirtualClock();
  let sleptMs = 0;
  const clock = steadyClock(host, () => host.monotonicMs() + sleptMs);
  const startMs = clock.wallMs();
  await host.advance(2_000);
  clock.wallMs();

  sleptMs = 8 * 3_600_000;
  await host.advance(1_000);

  assert.equal(clock.wallMs() - startMs, 3_000 + sleptMs);
});

test("steadyClock does not jump when uptime drifts slightly from monotonic time", async () => {
  const host = new VirtualClock();
  const clock = steadyClock(host, () => Math.floor(host.monotonicMs() * 1.0001));
  const startMs = clock.wallMs();

  for (let second = 1; second <= 60; second++) {
    await host.advance(1_000);
    assert.equal(clock.wallMs() - startMs, second * 1_000);
  }
});
