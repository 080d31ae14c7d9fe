/** One server has writes that no other has, and something hides that from the leader. */
import assert from "node:assert/strict";

import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff, stallHost, stallRedis, together } from "../host-faults.js";
import { quickScenario } from "../scenario.js";
import { assertHasWrite, runUntil, start } from "../scene.js";
import type { FailoverWorld } from "../world.js";

function useAof(world: FailoverWorld): void {
  for (const each of world.servers) {
    each.disk.persistence = "aof-everysec";
    each.startsDetached = true;
  }
}

for (const outageMs of [500, 12_000])
  quickScenario(
    `a stalled replica does not flush its data for a primary that lost power for ${outageMs} ms`,
    async () => {
      const { world, servers } = await start();
      const [primary, stalled, behind] = servers;
      useAof(world);
      stalled.disklessLoad = "flush-before-load";
      await world.run(TIMING.refreshMs);
      const heal = partition(world, behind.host, [primary.host]);
      await world.run(1_500);
      const wake = stallRedis(stalled);
      const boot = powerOff(world, primary);
      const newest = stalled.entries.at(-1)?.write ?? assert.fail("no write");
      await world.run(outageMs);
      heal();
      boot();
      await runUntil(world, 50, () => servers.some((each) => each.takesWrites));
      await world.run(1_000);

      wake();
      await world.run(20);

      assertHasWrite(newest, [stalled]);
      await runUntil(world, 50, () => world.unhealthyReason === "");
    },
  );

for (const fault of ["stalled", "partitioned"])
  quickScenario(
    `the newest data wins after a power loss of the primary and the leader, if the replicas were ${fault}`,
    async () => {
      const { world, servers } = await start();
      const [primary, ...replicas] = servers;
      useAof(world);
      for (const each of servers) each.addsKeys = false;
      await world.run(3_000);
      const endFault = together(
        ...replicas.map((each) =>
          fault === "stalled" ? stallRedis(each) : partition(world, each.host, [primary.host]),
        ),
      );
      await world.run(3_800);
      const startCoordinators = stopCoordinators(world.coordinators);
      const boot = powerOff(world, primary);
      await world.run(1_000);
      endFault();
      await world.run(12_000);
      const newest = Math.max(...servers.map(({ entries }) => entries.at(-1)?.write ?? 0));

      boot();
      startCoordinators();
      await runUntil(world, 50, () => servers.some((each) => each.takesWrites));

      assertHasWrite(
        newest,
        servers.filter((each) => each.takesWrites),
      );
    },
  );

/** With `wait_replicas: 1`, the leader and the other witness of its proof are lost between a promotion and its commit. */
async function startUncommitted() {
  const { world, servers } = await start({ waitReplicas: 1 });
  const [primary, ...replicas] = servers;
  useAof(world);
  primary.crash();
  await runUntil(world, 0.1, () => replicas.some((each) => each.primary === null));
  const startCoordinators = stopCoordinators(world.coordinators);
  const promoted = replicas.find((each) => each.primary === null) ?? assert.fail("no promotion");
  replicas.find((each) => each !== promoted)?.crash();
  assert.equal(world.committedPrimary, primary);
  return { world, promoted, startCoordinators };
}

for (const outageMs of [100, 20_000])
  quickScenario(`the proof of a promotion outlasts the loss of the leader for ${outageMs} ms`, async () => {
    const { world, promoted, startCoordinators } = await startUncommitted();
    await world.run(outageMs);

    startCoordinators();

    await runUntil(world, 50, () => world.committedPrimary === promoted && promoted.takesWrites);
  });

quickScenario("the proof of a promotion does not outlast a restart of the promoted server", async () => {
  const { world, promoted, startCoordinators } = await startUncommitted();
  powerOff(world, promoted)();

  startCoordinators();
  await world.run(60_000);

  assert.equal(promoted.takesWrites, false);
  assert.match(world.problems.join(), /may hold confirmed writes/);
});

for (const upMs of [400, 800, 1_600])
  quickScenario(
    `a primary whose host runs for ${upMs} ms between pauses stays the primary, as with Sentinel`,
    async () => {
      const { world, servers } = await start();
      const [primary] = servers;
      await world.run(3_000);
      const records = (): readonly string[] =>
        [...(world.tier.leader?.state.failovers.values() ?? [])].map(({ to }) => to);
      const before = records().length;

      for (let pause = 0; pause < 6; pause++) {
        const wake = stallHost(world, primary);
        await world.run(3_000);
        wake();
        await world.run(upMs);
      }
      await runUntil(world, 50, () => world.unhealthyReason === "");

      // It acknowledges the waiting writes whenever it wakes, so a failover would lose them.
      assert.deepEqual(records().slice(before), []);
    },
  );
