/** `failover: observe` predicts what `failover: auto` does under the same faults, and changes no server. */
import assert from "node:assert/strict";

import { failoverHistory } from "../../../../coordinator/api/views/failover.js";
import { HARMLESS_FAULTS, freezeLeader, runHarmless, stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff, stallRedis, together } from "../host-faults.js";
import { LASTING_FAULTS, patienceMs, runUntilReplaced } from "../lasting-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario, scenario } from "../scenario.js";
import { start } from "../scene.js";
import type { FailoverWorld } from "../world.js";

async function startObserving() {
  const scene = await start();
  for (const redis of scene.servers) scene.world.asStranger(redis, "CONFIG", "REWRITE");
  for (const mode of ["off", "observe"] as const) {
    scene.world.configure({}, mode);
    await scene.world.run(3_000);
  }
  scene.world.changes.length = 0;
  return scene;
}

/** What `duckctl failovers list` shows since the observation began, oldest first. Fails if a server was changed. */
function history(world: FailoverWorld): string[] {
  assert.deepEqual(world.changes, []);
  const all = failoverHistory({ replica: world, clock: world.clock }, () => true);
  const since = all.slice(
    0,
    all.findIndex(({ kind }) => kind === "initial"),
  );
  return since.map(({ kind, outcome }) => `${kind}: ${outcome}`).reverse();
}

function fencesOf(world: FailoverWorld, redis: SimulatedRedis): string[] {
  return world.agentOf(redis).fenceChanges.flatMap((change) => change.reason ?? []);
}

async function promoteLikeSentinel(
  world: FailoverWorld,
  next: SimulatedRedis,
  ...replicas: SimulatedRedis[]
) {
  world.asStranger(next, "REPLICAOF", "NO", "ONE");
  await world.run(1_000);
  for (const replica of replicas) world.asStranger(replica, "REPLICAOF", ...next.addr.split(":"));
  await world.run(4_000);
}

scenario("observing predicts nothing for any harmless fault", async () => {
  const { world, servers } = await startObserving();
  for (const [name, fault] of Object.entries(HARMLESS_FAULTS)) {
    await runHarmless(world, fault);
    await world.run(5_000);
    assert.deepEqual([name, ...history(world), ...fencesOf(world, servers[0])], [name]);
  }
});

for (const [name, fault] of Object.entries(LASTING_FAULTS))
  scenario(`observing predicts the failover of a primary when ${name}`, async () => {
    const { world, servers } = await startObserving();

    fault[1](world, servers[0]);
    await world.run(patienceMs(world, fault) + 1_000);
    assert.deepEqual(history(world), ["would fail over: pending"]);
    await promoteLikeSentinel(world, servers[2], servers[1]);

    assert.deepEqual(history(world), ["would fail over: confirmed", "failover: done"]);
    assert.equal(world.committedPrimary.addr, servers[2].addr);
    assert.deepEqual(fencesOf(world, servers[2]), []);
  });

quickScenario(
  "observing counts each stall beyond down_after as one false alarm, also across an election",
  async () => {
    const { world, servers } = await startObserving();

    for (const disturb of [() => together(), freezeLeader]) {
      const resume = stallRedis(servers[0]);
      await world.run(7_000);
      const end = disturb(world);
      await world.run(4_000);
      together(resume, end)();
      await world.run(2_000);
    }

    assert.deepEqual(history(world), ["would fail over: false alarm", "would fail over: false alarm"]);
  },
);

scenario("an observing agent would fence once per loss of the coordinators and a replica", async () => {
  const { world, servers } = await startObserving();

  for (const expected of [["expired"], ["expired", "expired"]]) {
    const end = together(stopCoordinators(world.coordinators), partition(world, servers[2].host));
    await world.run(20_000);
    assert.deepEqual([fencesOf(world, servers[0]), servers[0].takesWrites], [expected, true]);
    end();
    await world.run(20_000);
    assert.equal(world.agentOf(servers[0]).state, "leading");
  }

  assert.deepEqual(history(world), []);
});

scenario("observing reports a failover as missed if it would have needed the operator", async () => {
  const { world, servers } = await startObserving();
  world.agentOf(servers[0]).kill();
  await world.run(10_000);

  powerOff(world, servers[0]);
  await world.run(10_000);
  await promoteLikeSentinel(world, servers[1], servers[2]);

  assert.deepEqual(history(world), ["would wait: missed", "failover: done"]);
});

scenario(
  "observing follows a forced failover and the next one, but not a replica that broke away",
  async () => {
    const { world, servers } = await startObserving();
    const [a, b, c] = servers;

    await promoteLikeSentinel(world, b);
    assert.deepEqual([history(world), world.committedPrimary.addr], [[], a.addr]);
    await promoteLikeSentinel(world, b, c);
    assert.deepEqual(
      [history(world), world.committedPrimary.addr],
      [["failover: done", "would fence: differs"], b.addr],
    );
    await promoteLikeSentinel(world, b, a);
    b.crash();
    await world.run(1_000);
    await promoteLikeSentinel(world, a, c);

    assert.deepEqual(history(world).slice(2), ["would fail over: confirmed", "failover: done"]);
  },
);

scenario("observing does not count the restart of a primary as a false alarm", async () => {
  const { world, servers } = await startObserving();

  servers[0].crash();
  await world.run(1_000);
  servers[0].start({ isWiped: true });
  await world.run(10_000);

  assert.deepEqual(history(world), ["would fail over: differs", "would fence: differs", "resumed: done"]);
  assert.equal(world.agentOf(servers[0]).state, "leading");
});

scenario("after observing, failover: manual does not undo the other tool's failover", async () => {
  const { world, servers } = await startObserving();

  world.configure({}, "manual");
  await world.run(1_000);
  world.asStranger(servers[1], "REPLICAOF", "NO", "ONE");
  await world.run(5_000);

  assert.deepEqual(world.changes, []);
});

for (const mode of ["off", "observe"] as const)
  scenario(
    `after restarts and a failover under failover: ${mode}, auto takes over without an interruption`,
    async () => {
      const { world, servers } = await start();
      const [a, b, c] = servers;
      world.configure({}, mode);
      await world.run(1_000);
      b.crash();
      b.start();
      await promoteLikeSentinel(world, a, b);
      a.crash();
      await promoteLikeSentinel(world, b, c);
      const { interruptions } = b;

      world.configure({}, "auto");
      // Agents are told to fence only once a primary is committed.
      for (const agent of world.agents) agent.assign("off");
      await world.run(1_000);
      for (const agent of world.agents) agent.assign("auto");
      await world.run(10_000);
      assert.deepEqual([world.committedPrimary.addr, b.interruptions], [b.addr, interruptions]);

      partition(world, b.host);
      await runUntilReplaced(world, b, 7_000);
      assert.equal(b.takesWrites, false);
    },
  );

scenario(
  "a replica that was fenced during a pause with failover: off is attached again afterwards",
  async () => {
    const { world, servers } = await start();
    world.configure({}, "off");
    await world.run(1_000);
    world.asStranger(servers[2], "REPLICAOF", "127.0.0.1", "0");
    await world.run(1_000);

    world.configure({}, "auto");
    await world.run(10_000);

    assert.deepEqual([world.unhealthyReason, world.committedPrimary?.addr], ["", servers[0].addr]);
  },
);
