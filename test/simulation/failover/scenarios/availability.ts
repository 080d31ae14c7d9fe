/** A healthy primary keeps serving, and a lost one is replaced within a bound. */
import assert from "node:assert/strict";

import { HARMLESS_FAULTS, freezeLeader, runHarmless, stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff, stallRedis, together } from "../host-faults.js";
import { LASTING_FAULTS, PRESUME_DEAD_MS, patienceMs, runUntilReplaced } from "../lasting-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario, scenario } from "../scenario.js";
import { assertHasWrite, runUntil, runUntilHealthy, start, vanish } from "../scene.js";

for (const [name, fault] of Object.entries(HARMLESS_FAULTS))
  scenario(`no client is interrupted when ${name}, also while a replica is down`, async () => {
    const { world, servers } = await start();
    await runHarmless(world, fault);

    // Until max_lag has passed, that replica could still replace the primary.
    powerOff(world, servers[2]);
    await world.run(7_000);
    await runHarmless(world, fault);
  });

for (const [name, fault] of Object.entries(LASTING_FAULTS))
  scenario(`a primary is replaced without an operator when ${name}`, async () => {
    for (const downAfterMs of [1_000, 5_000]) {
      const { world, servers, first } = await start({ downAfterMs });

      const end = fault[1](world, servers[0]);
      await runUntilReplaced(world, servers[0], patienceMs(world, fault) + 1_000);
      await world.run(1_000);
      end();
      await runUntilHealthy(world, "after the fault");

      assertHasWrite(first, servers);
    }
  });

scenario("a primary that runs a script for less than busy_timeout is not replaced", async () => {
  const { world, servers } = await start();

  world.runScript(servers[0], 20_000);
  await world.run(26_000);

  assert.equal(world.committedPrimary, servers[0]);
  assert.ok(servers[0].takesWrites);
});

scenario("the lease follows a down_after that is raised at run time", async () => {
  const { world, servers } = await start({ downAfterMs: 1_000 });

  world.configure({ downAfterMs: 30_000 });
  await world.run(2_000);

  await runHarmless(world, [20_000, () => partition(world, servers[0].host)]);
});

quickScenario("a primary needs neither the coordinators nor a replica that is in maintenance", async () => {
  const { world, servers } = await start();

  world.setMaintenance(servers[2], true);
  await world.run(2_000);

  await runHarmless(world, [
    12_000,
    () => together(stopCoordinators(world.coordinators), powerOff(world, servers[2])),
  ]);
});

scenario("with failover: manual, a partitioned primary is not fenced", async () => {
  const { world, servers } = await start();

  world.configure({}, "manual");
  await world.run(1_000);

  await runHarmless(world, [12_000, () => together(freezeLeader(world), partition(world, servers[0].host))]);
});

quickScenario(
  "a primary that loses the coordinators and a promotable replica stops after one lease, until the replica is back",
  async () => {
    const { world, servers } = await start();
    const [primary, replica] = servers;

    stopCoordinators(world.coordinators);
    const end = partition(world, replica.host);
    await world.run(4_500);
    assert.ok(primary.takesWrites);
    await world.run(600);
    assert.ok(!primary.takesWrites);
    await world.run(5_000);
    end();

    await runUntil(world, 100, () => primary.takesWrites && replica.link === "connected");
  },
);

scenario("a primary that stalls soon after its predecessor is replaced as quickly", async () => {
  const { world, servers } = await start();
  const end = stallRedis(servers[0]);
  await runUntilReplaced(world, servers[0], 6_000);
  end();
  await runUntilHealthy(world, "after the stall");
  await world.run(2_000);
  const second = world.committedPrimary as SimulatedRedis;

  stallRedis(second);

  await runUntilReplaced(world, second, 6_000);
});

scenario("a vanished primary is presumed dead even if all coordinators restart during the wait", async () => {
  const { world, servers } = await start();
  vanish(world, servers[0]);
  await world.run(10_000);

  stopCoordinators(world.coordinators)();

  await runUntilReplaced(world, servers[0], PRESUME_DEAD_MS + 5_000);
});

scenario(
  "a vanished primary is presumed dead even if stalled coordinators notice the end of its agent late",
  async () => {
    const { world, servers } = await start();
    for (const { process } of world.tier.members) process.freeze();
    await world.run(1_000);
    vanish(world, servers[0]);
    await world.run(6_000);

    for (const { process } of world.tier.members) process.wake();

    await runUntilReplaced(world, servers[0], PRESUME_DEAD_MS + 5_000);
  },
);
