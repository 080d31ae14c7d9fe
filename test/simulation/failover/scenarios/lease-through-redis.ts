/** The primary's agent reaches no coordinator, but the leader reaches its server. */
import assert from "node:assert/strict";

import { stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff } from "../host-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario, scenario } from "../scenario.js";
import { partitionFromCoordinators, runUntil, start } from "../scene.js";
import type { FailoverWorld } from "../world.js";

async function assertWritable(world: FailoverWorld, primary: SimulatedRedis, forMs: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < forMs; elapsedMs += 50) {
    await world.run(50);
    assert.ok(primary.takesWrites, `no writes after ${elapsedMs} ms`);
  }
}

/** Neither a direct lease nor the failsafe keeps the primary writable. */
async function startWithoutReplicas(downAfterMs = 5_000) {
  const { world, servers } = await start({ downAfterMs });
  const [primary, ...replicas] = servers;
  world.agentOf(primary).isDisconnected = true;
  await world.run(4_000);
  for (const replica of replicas) replica.crash();
  return { world, primary };
}

for (const [fault, cause] of [
  ["exits", (_world, replica) => replica.crash()],
  ["loses power", powerOff],
  ["is partitioned from it", (world, { host }) => partition(world, host, [world.servers[0].host])],
] as const satisfies readonly [string, (world: FailoverWorld, replica: SimulatedRedis) => unknown][])
  scenario(
    `a primary whose agent reaches no coordinator refuses no write if a replica ${fault}`,
    async () => {
      const { world, servers } = await start();
      world.agentOf(servers[0]).isDisconnected = true;

      cause(world, servers[1]);

      await assertWritable(world, servers[0], 12_000);
    },
  );

for (const downAfterMs of [2_000, 5_000])
  quickScenario(
    `a lease of ${downAfterMs} ms through Redis keeps a primary without replicas writable`,
    async () => {
      const { world, primary } = await startWithoutReplicas(downAfterMs);

      await assertWritable(world, primary, 40_000);
    },
  );

scenario("the next leader continues a lease through Redis", async () => {
  const { world, primary } = await startWithoutReplicas();
  await assertWritable(world, primary, 10_000);

  world.tier.leader?.process.kill();

  await assertWritable(world, primary, 20_000);
});

scenario("a lease through Redis expires in time when the leader loses the server", async () => {
  const { world, primary } = await startWithoutReplicas();
  await assertWritable(world, primary, 10_000);

  partitionFromCoordinators(world, primary);
  await world.run(5_000);

  assert.ok(!primary.takesWrites);
});

scenario("a leader without a quorum renews no lease through Redis", async () => {
  const { world, primary } = await startWithoutReplicas();
  await assertWritable(world, primary, 10_000);

  const restart = stopCoordinators(world.coordinators.filter(({ member }) => !member.isLeader));
  await world.run(5_000);
  assert.ok(!primary.takesWrites);

  restart();
  await runUntil(world, 50, () => primary.takesWrites);
  await world.run(3_000);
  await assertWritable(world, primary, 20_000);
});
