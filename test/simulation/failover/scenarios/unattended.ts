/** Faults of everyday operation after which writes return without an operator, as they do with Sentinel. */
import assert from "node:assert/strict";

import { primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { killPod, partition, powerOff, raiseFirewall, stallAgent, stallRedis } from "../host-faults.js";
import { runUntilReplaced } from "../lasting-faults.js";
import { quickScenario, scenario } from "../scenario.js";
import { assertHasWrite, runUntil, runUntilHealthy, start } from "../scene.js";

quickScenario("a primary that only its own host reaches is fenced and replaced", async () => {
  const { world, servers, first } = await start();

  const end = raiseFirewall(world, servers[0], "redis");
  await runUntilReplaced(world, servers[0], 15_000);

  assert.ok(!servers[0].takesWrites);
  end();
  await runUntilHealthy(world, "after the firewall");
  assertHasWrite(first, servers);
});

scenario("a primary whose port is blocked for 3 s stays", async () => {
  const { world, servers } = await start();

  const end = raiseFirewall(world, servers[0], "redis");
  await world.run(3_000);
  end();
  await world.run(10_000);

  assert.ok(world.committedPrimary === servers[0] && servers[0].takesWrites);
});

scenario("a primary that its replicas cannot reach stays while the coordinators reach it", async () => {
  const { world, servers } = await start();
  const [primary, ...replicas] = servers;

  partition(world, primary.host, [...replicas.map(({ host }) => host), world.tier.leader.id]);
  await world.run(30_000);

  assert.ok(world.committedPrimary === primary && primary.takesWrites);
});

for (const gapMs of [0, 1_000, 2_500, 4_500, 8_000])
  scenario(`a host that shuts down is replaced, if Redis stops ${gapMs} ms after the agent`, async () => {
    const { world, servers } = await start();
    world.agentOf(servers[0]).kill();
    await world.run(gapMs);

    killPod(world, servers[0]);

    await runUntilReplaced(world, servers[0], 7_000);
  });

scenario("a host that loses power 4 s after its agent has stopped is replaced", async () => {
  const { world, servers } = await start();
  world.agentOf(servers[0]).kill();
  await world.run(4_000);

  powerOff(world, servers[0]);

  await runUntilReplaced(world, servers[0], 7_000);
});

for (const [what, lose] of [
  ["has exited", (world, redis) => world.agentOf(redis).kill()],
  ["hangs", stallAgent],
] as const)
  quickScenario(
    `a primary whose agent ${what} hands over, so that the loss of its host causes no outage`,
    async () => {
      const { world, servers } = await start();

      lose(world, servers[0]);
      await runUntilReplaced(world, servers[0], 15_000);
      await world.run(1_000);
      powerOff(world, servers[0]);
      await world.run(10_000);

      assert.ok(world.committedPrimary.takesWrites);
    },
  );

quickScenario(
  "a lost host is replaced by a replica that is out of service, if there is no other",
  async () => {
    const { world, servers } = await start();
    for (const replica of servers.slice(1)) world.setMaintenance(replica, true);
    await world.run(6_000);

    powerOff(world, servers[0]);

    await runUntilReplaced(world, servers[0], 7_000);
  },
);

quickScenario(
  "a primary behind a firewall that resets all connections is replaced after down_after",
  async () => {
    const { world, servers } = await start();

    raiseFirewall(world, servers[0], "all");

    await runUntilReplaced(world, servers[0], 7_000);
    assert.ok(!servers[0].takesWrites);
  },
);

scenario("a primary stays when all agents hang for long, and wake together", async () => {
  const { world, servers } = await start();
  const [wakePrimary, ...wakeReplicas] = servers.map((redis) => stallAgent(world, redis));
  await world.run(20_000);

  for (const wake of wakeReplicas) wake();
  await world.run(1_000);
  wakePrimary();
  await world.run(5_000);

  assert.ok(world.committedPrimary === servers[0] && servers[0].takesWrites);
});

for (const [situation, policy, before, after] of [
  ["its server is partitioned later", {}, () => undefined, (world, { host }) => partition(world, host)],
  [
    "its server stalls, and is partitioned later",
    {},
    (_world, redis) => stallRedis(redis),
    (world, { host }) => partition(world, host),
  ],
  [
    "its server's port is blocked, with presume_dead_after: off",
    { presumeDeadAfterMs: "off" },
    (world, redis) => raiseFirewall(world, redis, "redis"),
    () => undefined,
  ],
] as const)
  scenario(`a killed agent whose connection is reset counts as no fence if ${situation}`, async () => {
    const { world, servers } = await start(policy);
    before(world, servers[0]);
    stallAgent(world, servers[0]);
    await world.run(500);

    world.agentOf(servers[0]).kill();
    await world.run(500);
    after(world, servers[0]);
    await world.run(20_000);

    assert.ok(!servers.slice(1).some(({ takesWrites }) => takesWrites));
  });

scenario(
  "no next leader would take a restarted primary for stopped once it accepts writes again",
  async () => {
    const { world, servers } = await start();
    const isRecordedAsStopped = () => primaryRecord(world.state, "cache").replication.isClosed !== undefined;
    for (const redis of servers.toReversed()) redis.shutDown();
    await runUntil(world, 100, isRecordedAsStopped);

    for (const redis of servers) redis.start({ isFenced: true });
    await runUntil(world, 1, () => servers[0].takesWrites);

    assert.ok(!isRecordedAsStopped());
  },
);

scenario("a primary that an operator has started during failover: off is not taken for stopped", async () => {
  const { world, servers } = await start();
  world.agentOf(servers[0]).kill();
  for (const redis of servers.toReversed()) redis.shutDown();
  await runUntil(world, 100, () => primaryRecord(world.state, "cache").replication.isClosed !== undefined);
  world.configure({}, "off");
  await world.run(1_000);

  partition(world, servers[0].host);
  servers[0].start();
  for (const redis of servers.slice(1)) redis.start({ isFenced: true });
  await world.run(10_000);
  world.configure({}, "auto");
  await world.run(60_000);

  assert.deepEqual(
    servers.map(({ takesWrites }) => takesWrites),
    [true, false, false],
  );
});
