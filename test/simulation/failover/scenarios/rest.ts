/** A leader that only follows the agents' reports knows as much as one that polls the servers. */
import assert from "node:assert/strict";
import { mock } from "node:test";

import { CyclePacer } from "../../../../modules/redis/failover/cycle-pacer.js";
import { primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { RedisDriver } from "../../../../modules/redis/client/driver.js";
import { partition, stallAgent } from "../host-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario } from "../scenario.js";
import { partitionFromCoordinators, runUntil, start } from "../scene.js";
import type { FailoverWorld } from "../world.js";

/** Clients have been writing to a healthy cluster for a while. */
async function startResting() {
  const scene = await start({ maxLagMs: 2_000 });
  await scene.world.run(8_000);
  return scene;
}

/** Takes a second, and makes the leader query the servers itself. */
async function skipReports(world: FailoverWorld, server: SimulatedRedis): Promise<void> {
  const resume = stallAgent(world, server);
  await world.run(1_000);
  resume();
}

function evidenceOf({ state }: FailoverWorld) {
  return primaryRecord(state, "cache")?.replication ?? assert.fail("no evidence");
}

quickScenario("the last offset of a primary that dies after a quiet time is recent", async () => {
  for (const quietMs of [0, 3_000, 6_000]) {
    const { world, servers } = await startResting();
    await world.run(quietMs);
    const offsetBefore = servers[0].replication.offset;
    await world.run(1_000);

    partition(world, servers[0].host);
    await runUntil(world, 50, () => evidenceOf(world).lastSeen !== undefined);

    assert.ok((evidenceOf(world).lastSeen?.offset ?? 0) > offsetBefore);
  }
});

quickScenario("a replica that falls behind during a quiet time is excluded soon after max_lag", async () => {
  for (const isAgentSilent of [false, true]) {
    const { world, servers } = await startResting();

    if (isAgentSilent) stallAgent(world, servers[2]);
    partition(world, servers[2].host, [servers[0].host]);
    await world.run(4_500);

    const exclusions = servers.slice(1).map(({ addr }) => evidenceOf(world).replicas[addr]?.exclusion);
    assert.equal(exclusions[0], null);
    assert.match(String(exclusions[1]), /lagging|disconnected/);
  }
});

quickScenario("a changed appendfsync is noticed within 10 s, whenever the leader last woke up", async () => {
  for (let quietMs = 0; quietMs <= 12_000; quietMs += 1_500) {
    const { world, servers } = await start({ waitReplicas: 1 });
    const isDurable = () => evidenceOf(world).roster?.durable !== undefined;
    await runUntil(world, 50, isDurable);
    await world.run(quietMs);

    servers[0].config.set("appendfsync", "no");
    await world.run(5_000);
    await skipReports(world, servers[1]);
    await world.run(4_300);

    assert.equal(isDurable(), false, `changed after ${quietMs} ms`);
  }
});

quickScenario("masterauth is checked every 10 s, whenever the leader last woke up", async () => {
  const { world, servers } = await startResting();
  const checkedMs = [world.clock.monotonicMs()];
  const check = mock.method(RedisDriver.prototype, "setMasterAuth", async () => {
    checkedMs.push(world.clock.monotonicMs());
    return false;
  });

  try {
    for (const quietMs of [7_000, 7_000, 7_000, 25_000]) {
      await world.run(quietMs);
      await skipReports(world, servers[1]);
    }
  } finally {
    check.mock.restore();
  }

  const gapsMs = [...checkedMs.slice(1), world.clock.monotonicMs()].map((atMs, at) => atMs - checkedMs[at]);
  assert.ok(Math.max(...gapsMs) < 10_100, String(gapsMs));
});

quickScenario(
  "a hung agent is noticed although each round of queries waits for those of 300 other clusters",
  async () => {
    const { world, servers } = await startResting();
    const request = mock.method(CyclePacer.prototype, "request", (_urgency, onTurn) => {
      const start = () => {
        turn.waitedMs = 3_000;
        onTurn();
      };
      const turn = { waitedMs: null, cancel: world.clock.after(3_000, start) };
      return turn;
    });
    stallAgent(world, servers[0]);
    await world.run(12_000).finally(() => request.mock.restore());

    partition(world, servers[0].host);
    await world.run(15_000);

    assert.equal(world.committedPrimary, servers[0]);
  },
);

quickScenario(
  "with a short down_after, replicas vouch in time for an idle primary that the coordinators lose",
  async () => {
    for (let offsetMs = 0; offsetMs < 900; offsetMs += 100) {
      const { world, servers } = await start({ downAfterMs: 500 });
      world.writeEveryMs = 60_000;
      await world.run(5_000 + offsetMs);

      partitionFromCoordinators(world, servers[0]);
      await world.run(5_000);

      assert.equal(world.committedPrimary, servers[0]);
    }
  },
);
