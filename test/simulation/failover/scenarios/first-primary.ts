/** The first primary accepts writes and fails while no coordinator runs, so only the intent to promote it is committed. */
import assert from "node:assert/strict";

import { FENCE_TARGET } from "../../../../common/redis/status.js";
import { stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff } from "../host-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario } from "../scenario.js";
import { assertHasWrite, runUntil } from "../scene.js";
import { FailoverWorld } from "../world.js";

async function startUnrecorded() {
  const world = new FailoverWorld(1);
  world.configure({ bootstrapExpect: 3 });
  for (const each of world.servers) {
    each.disk.persistence = "aof-always";
    each.startsDetached = true;
    world.asStranger(each, "REPLICAOF", ...FENCE_TARGET);
    world.agentOf(each).kill();
    world.agentOf(each).awaitAssignment();
    world.agentOf(each).start();
  }
  await runUntil(world, 0.5, () => world.servers.some((each) => each.primary?.endsWith(":6379")));
  await runUntil(world, 0.1, () => world.servers.some((each) => each.takesWrites));
  const startCoordinators = stopCoordinators(world.coordinators);
  const primary = world.servers.find((each) => each.takesWrites) ?? assert.fail("no primary");
  await world.run(3_000);
  const replicated = primary.entries.at(-1)?.write ?? assert.fail("no write");
  await world.run(100);
  assert.equal(world.committedPrimary, undefined);
  return { world, primary, replicated, startCoordinators };
}

const FAULTS: Readonly<Record<string, (world: FailoverWorld, primary: SimulatedRedis) => unknown>> = {
  "exits for good": (_world, primary) => primary.crash(),
  "restarts from its AOF": (world, primary) => powerOff(world, primary)(),
  "restarts empty": (world, primary) => {
    primary.disk.persistence = "none";
    powerOff(world, primary)();
  },
  "restarts with all other servers": (world) => world.servers.map((each) => powerOff(world, each)()),
};

for (const [fault, cause] of Object.entries(FAULTS))
  quickScenario(`writes resume without an operator if an unrecorded first primary ${fault}`, async () => {
    const { world, primary, replicated, startCoordinators } = await startUnrecorded();

    cause(world, primary);
    await world.run(2_000);
    startCoordinators();
    await runUntil(world, 50, () => world.committedPrimary?.takesWrites === true);

    assertHasWrite(
      replicated,
      world.servers.filter((each) => each.takesWrites),
    );
  });

quickScenario(
  "an unrecorded first primary is not replaced behind a partition, because nothing fences it",
  async () => {
    const { world, primary, startCoordinators } = await startUnrecorded();

    partition(
      world,
      primary.host,
      world.hosts.filter((host) => host !== primary.host),
    );
    startCoordinators();
    await world.run(45_000);

    assert.deepEqual(
      world.servers.filter((each) => each.takesWrites).map(({ addr }) => addr),
      [primary.addr],
    );
    assert.match(world.problems.join(), /may still accept writes, and no agent can fence it/);
  },
);
