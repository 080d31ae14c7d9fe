/** One server has writes that no other has, and something hides that from the leader. */
import assert from "node:assert/strict";

import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { partition, powerOff, stallRedis } from "../host-faults.js";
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
