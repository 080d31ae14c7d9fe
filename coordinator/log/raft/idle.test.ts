/** The longer heartbeat interval of an idle log, with the default timing: 20 ticks are a second. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SteppedTier } from "../../../test/support/raft/tier.js";
import { RAFT_TIMING_DEFAULTS, ticksOf } from "../embedded/timing.js";

const SECOND = 20;

/** A tier whose leader has just sent a heartbeat, and then waited for `ticks`. */
function idleTier(ticks = 0): SteppedTier {
  const tier = new SteppedTier({ voters: ["a", "b", "c"], config: ticksOf(RAFT_TIMING_DEFAULTS) });
  tier.elect("a");
  tier.pass(SECOND);
  while (heartbeatsToB(tier, 1) === 0);
  tier.pass(ticks);
  return tier;
}

function heartbeatsToB(tier: SteppedTier, ticks: number): number {
  let count = 0;
  for (let tick = 0; tick < ticks; tick++) {
    tier.tick(["a", "b", "c"]);
    count += tier.settle().filter(({ kind, to }) => kind === "heartbeat" && to === "b").length;
  }
  return count;
}

const roles = (tier: SteppedTier) =>
  ["a", "b", "c"].map((id) => `${tier.core(id).role} ${tier.core(id).term}`);
const PHASES = Array.from({ length: 12 }, (_, ticks) => ticks);

test("an idle leader sends fewer than two heartbeats per second, and stays the leader", () => {
  const tier = idleTier();
  const before = roles(tier);

  assert.ok(heartbeatsToB(tier, 60 * SECOND) < 120);
  assert.deepEqual(roles(tier), before);
});

test("reads twice per second replace all heartbeats", () => {
  const tier = idleTier();

  for (let sequence = 1; sequence <= 20; sequence++) {
    tier.at("a", (core) => core.readIndex({ client: "agent", sequence }));
    tier.settle();
    assert.equal(heartbeatsToB(tier, SECOND / 2), 0);
  }
});

test("a leader that hangs while idle is replaced within 1.1 s", () => {
  for (const phase of PHASES) {
    const tier = idleTier(phase);

    tier.crash("a");
    tier.pass(Math.round(1.1 * SECOND));

    assert.equal(tier.core("b").role, "leader", `after ${phase} ticks`);
  }
});

test("a leader that stalls for half a second while idle is not replaced", () => {
  for (const phase of PHASES) {
    const tier = idleTier(phase);
    const before = roles(tier);

    tier.tick(["b", "c"], SECOND / 2);
    assert.deepEqual(roles(tier), before);
    tier.tick(["a"], SECOND / 2);
    tier.pass(3 * SECOND);

    assert.deepEqual(roles(tier), before, `after ${phase} ticks`);
  }
});

test("an idle leader gives its followers a whole election timeout to respond, and then steps down", () => {
  for (const phase of PHASES) {
    const tier = idleTier(phase);
    tier.isolate("a");

    tier.tick(["a"], SECOND - 1);
    assert.equal(tier.core("a").role, "leader");
    tier.tick(["a"], SECOND);
    assert.equal(tier.core("a").role, "follower");
  }
});

test("a member that returns learns of the leader and its entries within 0.1 s", () => {
  const tier = idleTier();
  tier.crash("c");
  tier.propose("a", "x");
  tier.pass(5 * SECOND);

  tier.restart("c");
  tier.pass(SECOND / 10);

  assert.equal(tier.core("c").commitIndex, tier.core("a").commitIndex);
});

test("a heartbeat interval that the user has set also applies while idle", () => {
  const config = ticksOf({ heartbeatMs: 100, electionMs: 1_000 });
  const tier = new SteppedTier({ voters: ["a", "b", "c"], config });
  tier.elect("a");

  assert.equal(heartbeatsToB(tier, 10 * SECOND), 100);
});

test("starved members keep a leader that stalls for three seconds, and still replace one that hangs", () => {
  const tier = idleTier();
  const before = roles(tier);
  for (const id of ["a", "b", "c"]) tier.core(id).setPatience(5);

  tier.tick(["b", "c"], 3 * SECOND);
  tier.pass(SECOND);
  tier.tick(["a"], 3 * SECOND);
  tier.pass(SECOND);
  assert.deepEqual(roles(tier), before);

  tier.crash("a");
  tier.pass(7 * SECOND);
  assert.equal(tier.core("b").role, "leader");
});

test("a starved follower delays neither the election of a healthy one, nor an election after a crash", () => {
  const [hung, crashed] = [idleTier(), idleTier()];
  hung.core("b").setPatience(5);
  for (const id of ["b", "c"]) crashed.core(id).setPatience(5);

  hung.crash("a");
  hung.pass(1.5 * SECOND);
  crashed.crash("a");
  for (const id of ["b", "c"]) crashed.at(id, (core) => core.reportDisconnected("a"));
  crashed.pass(SECOND / 10);

  assert.deepEqual([hung.core("c").role, crashed.core("b").role], ["leader", "leader"]);
});
