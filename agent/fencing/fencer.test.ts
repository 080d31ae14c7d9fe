import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../common/logging/logger.js";
import { FAILSAFE_MS, LEASE_MS } from "../../common/model/lease.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import type { ServerStatus } from "../../redis/status.js";
import { aStatus } from "../../test/support/failover-views.js";
import type { FailsafeResult } from "./failsafe.js";
import { Fencer } from "./fencer.js";
import type { FencingMemory } from "./memory.js";

/** A server whose agent has just started, and has not heard from a coordinator yet. */
function startFencer(
  status: Partial<ServerStatus> = { role: "primary" },
  memory: FencingMemory = { runId: "run" },
) {
  const clock = new VirtualClock();
  const world = { status, fences: 0, isStopped: false, following: (): FailsafeResult => "no" };
  const fencer = new Fencer({
    addr: "a:1",
    clock,
    logger: silentLogger,
    onChange: () => undefined,
    memory: { read: () => memory, update: (change) => void (memory = { ...memory, ...change }) },
    upstream: { follow: () => undefined, close: () => undefined },
    failsafe: { check: async () => world.following(), close: () => undefined },
    redis: {
      canFence: true,
      liveness: () => ({ activity: "responsive", silentMs: 0, isProcessVisible: true }),
      status: () => (world.isStopped ? new Promise(() => undefined) : Promise.resolve(aStatus(world.status))),
      fence: async () => {
        world.fences++;
        world.status = { ...world.status, role: "fenced" };
      },
      promote: async () => void (world.status = { ...world.status, role: "primary" }),
      detachFrom: async () => Boolean((world.status = { ...world.status, role: "fenced" })),
      reconcileReadOnly: async () => undefined,
      close: () => undefined,
    },
  });
  fencer.others = ["b:1"];
  void fencer.run(new AbortController().signal);
  return { clock, fencer, world, state: () => fencer.report().state };
}

test("a primary accepts writes while it has a lease, and then while all other nodes replicate from it", async () => {
  for (const [following, expected] of [
    ["replicating", "leading"],
    ["no", "fenced"],
  ] as const) {
    const { clock, fencer, world, state } = startFencer();
    world.following = () => following;
    await clock.advance(LEASE_MS - 100);
    fencer.onLeaseGranted(clock.monotonicMs(), LEASE_MS);
    await clock.advance(LEASE_MS - 100);
    assert.equal(state(), "leading", "it has a lease");

    await clock.advance(FAILSAFE_MS + LEASE_MS);

    assert.equal(state(), expected);
  }
});

test("without coordinators, a sometimes slow replica stops no writes, but a lost one fences the primary in time", async () => {
  const { clock, world, state } = startFencer();
  let checks = 0;
  world.following = () => (checks++ % 2 === 0 ? "no" : "replicating");
  await clock.advance(10 * LEASE_MS);
  assert.equal(world.fences, 0);

  world.following = () => "no";
  await clock.advance(FAILSAFE_MS + 1);

  assert.equal(state(), "fenced");
});

test("a primary whose lease expired resumes when its replicas are back, unless it was refused or has restarted", async () => {
  for (const meanwhile of ["nothing", "refused", "restarted"]) {
    const { clock, fencer, world, state } = startFencer();
    await clock.advance(2 * LEASE_MS);
    assert.equal(state(), "fenced");
    if (meanwhile === "refused") fencer.onLeaseRefused();
    if (meanwhile === "restarted") world.status = { ...world.status, runId: "new" };

    world.following = () => (world.status.role === "primary" ? "replicating" : "configured");
    await clock.advance(10 * LEASE_MS);

    assert.equal(state(), meanwhile === "nothing" ? "leading" : "fenced", meanwhile);
  }
});

test("a resumed primary is fenced again if its replicas do not reconnect, and does not flap", async () => {
  const { clock, world, state } = startFencer();
  world.following = () => "configured";

  await clock.advance(50_000);

  assert.deepEqual([state(), world.fences], ["fenced", 2]);
});

test("a replica keeps replicating when its agent starts", async () => {
  const { clock, fencer, world, state } = startFencer({});

  fencer.onLeaseRefused();
  await clock.advance(LEASE_MS);

  assert.deepEqual([state(), world.fences], ["following", 0]);
});

test("a replica that restarts with data is detached if its configuration names another primary than before", async () => {
  for (const [addr, expected] of [
    ["a:1", "following"],
    ["c:1", "fenced"],
  ] as const) {
    const { clock, state } = startFencer({ runId: "new" }, { runId: "run", upstream: { addr, runId: "x" } });

    await clock.advance(100);

    assert.equal(state(), expected);
  }
});

test("a replaced primary is fenced, also while it is stopped, unless a switchover has demoted it", async () => {
  for (const [change, isFenced] of [
    [{ status: {} }, false],
    [{}, true],
    [{ isStopped: true }, true],
  ] as const) {
    const { clock, fencer, world } = startFencer();
    await clock.advance(10);
    Object.assign(world, change);

    fencer.onLeaseRefused();
    await clock.advance(100);

    assert.equal(world.fences > 0, isFenced);
  }
});
