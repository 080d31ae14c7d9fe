/** One scenario for each rule that prevents two primaries, or protects data from a server that is not ours. */
import assert from "node:assert/strict";

import { stopCoordinators } from "../harmless-faults.js";
import { boot, killPod, partition, powerOff, reuseAddress, stallAgent, stallRedis } from "../host-faults.js";
import { PRESUME_DEAD_MS, runUntilReplaced } from "../lasting-faults.js";
import { quickScenario, scenario } from "../scenario.js";
import {
  assertHasWrite,
  partitionFromCoordinators,
  runUntil,
  runUntilHealthy,
  start,
  vanish,
} from "../scene.js";
import type { FailoverWorld } from "../world.js";

async function assertNoFailover(world: FailoverWorld, durationMs: number): Promise<void> {
  const before = world.committedPrimary?.addr;
  await world.run(durationMs);
  assert.equal(world.committedPrimary?.addr, before);
  assert.notDeepEqual(world.problems, []);
}

quickScenario(
  "a primary that wakes from a stall behind a partition acknowledges no write sent after its replacement",
  async () => {
    const { world, servers } = await start();
    const [old] = servers;

    const wake = stallRedis(old);
    partition(world, old.host);
    await runUntilReplaced(world, old, 6_000);
    old.write(-1);
    wake();

    assert.ok(!old.entries.some(({ write }) => write === -1));
  },
);

scenario(
  "a new leader waits for the long lease of an agent that has not learned of a lower down_after",
  async () => {
    const { world, servers } = await start({ downAfterMs: 12_000 });
    const [old] = servers;

    const wake = stallAgent(world, old);
    world.configure({ downAfterMs: 1_000 });
    await world.run(700);
    partition(world, old.host);
    wake();
    world.tier.leader?.process.kill();

    await runUntilReplaced(world, old, 16_000);
    assert.ok(!old.takesWrites);
  },
);

for (const hasErrorStats of [true, false])
  scenario(
    `the leader waits for the failsafe to end, ${hasErrorStats ? "with" : "without"} a count of its queries`,
    async () => {
      const { world, servers } = await start();
      const [old, ...others] = servers;
      for (const redis of servers) redis.hasErrorStats = hasErrorStats;

      // The primary's agent still reaches the replicas, but neither their agents nor their offsets show that it works.
      world.writeEveryMs = 7_000;
      for (const redis of others) world.agentOf(redis).kill();
      partitionFromCoordinators(world, old);

      await runUntilReplaced(world, old, 20_000);
      assert.ok(!old.takesWrites);
    },
  );

scenario(
  "a replica is not promotable until the primary's agent has stored that it must watch it",
  async () => {
    const { world, servers } = await start();
    const [old, ...others] = servers;
    const agent = world.agentOf(old);
    for (const redis of others) redis.config.set("replica-priority", "0");
    await world.run(2_000);

    agent.saveMs = 60_000;
    for (const redis of others) redis.config.delete("replica-priority");
    await world.run(2_000);
    partition(world, old.host);
    agent.kill();
    agent.start();

    await assertNoFailover(world, 10_000);
    assert.ok(old.takesWrites);
  },
);

scenario("a primary whose agent died before a partition is not presumed dead", async () => {
  const { world, servers } = await start();

  // A replica with an agent would take over in time.
  for (const redis of servers) world.agentOf(redis).kill();
  await world.run(5_000);
  partition(world, servers[0].host);

  await assertNoFailover(world, PRESUME_DEAD_MS + 10_000);
});

scenario(
  "a vanished primary is not presumed dead early, and never with presume_dead_after: off",
  async () => {
    const { world, servers } = await start();

    vanish(world, servers[0]);
    await assertNoFailover(world, PRESUME_DEAD_MS - 1_000);
    world.configure({ presumeDeadAfterMs: "off" });

    await assertNoFailover(world, 10_000);
  },
);

scenario(
  "a primary that returns empty from a power loss, without its agent or a leader, overwrites no replica",
  async () => {
    const { world, servers, first } = await start();
    const [old, ...others] = servers;

    const restart = stopCoordinators(world.coordinators);
    powerOff(world, old);
    await world.run(13_000);
    // These agents cannot win the race with Redis's reconnection now.
    const wakes = others.map((redis) => stallAgent(world, redis));
    world.network.power(old.host, true);
    old.start({ isWiped: true, loadMs: 0 });
    await world.run(6_000);
    assertHasWrite(first, others);
    for (const end of [...wakes, restart]) end();
    boot(world, old);

    await runUntilHealthy(world, "after the power loss");
  },
);

for (const what of ["address", "name"] as const)
  for (const [index, role] of ["the primary", "a replica"].entries())
    scenario(`a foreign server that gets the ${what} of ${role} is neither changed nor trusted`, async () => {
      const { world, servers, first } = await start();
      const lost = servers[index === 0 ? 0 : 1];

      if (what === "address") killPod(world, lost);
      else lost.crash();
      await world.run(2_000);
      const end = reuseAddress(world, lost, what);
      await runUntilReplaced(world, lost, PRESUME_DEAD_MS);
      await world.run(5_000);
      end();
      await runUntilHealthy(world, "with the server back");

      assertHasWrite(first, servers);
    });

scenario(
  "replicas that have copied a foreign server do not replace the primary when it returns",
  async () => {
    const { world, servers, first } = await start();
    const [old, ...others] = servers;
    const wakes = others.map((redis) => stallAgent(world, redis));
    killPod(world, old);
    await world.run(500);
    const end = reuseAddress(world, old, "address");
    await world.run(4_000);
    assert.ok(others.every(({ entries }) => entries.length > old.entries.length));

    for (const wake of wakes) wake();
    await world.run(1_000);
    end();
    await runUntilHealthy(world, "with the primary back");

    assertHasWrite(first, servers);
  },
);

scenario("replicas that have copied a foreign server do not replace a primary that stays away", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;
  const ends = [stopCoordinators(world.coordinators), ...others.map((redis) => stallAgent(world, redis))];
  reuseAddress(world, old, "name");
  await world.run(4_000);
  assert.ok(others.every(({ entries }) => entries.length > old.entries.length));

  world.listeners.get(old.addr)?.crash();
  for (const end of ends) end();

  await assertNoFailover(world, 60_000);
});

quickScenario(
  "a lease that expires after the node's name has moved does not fence the foreign server",
  async () => {
    const { world, servers } = await start();
    stopCoordinators(world.coordinators);
    servers[0].crash();
    await world.run(500);
    reuseAddress(world, servers[0], "name");

    // The agent is connected, but has not learned yet which server this is.
    const wake = stallRedis(world.listeners.get(servers[0].addr) ?? servers[0]);
    await world.run(12_000);
    wake();

    await assert.doesNotReject(world.run(1_000));
  },
);

scenario("a lagging replica does not become eligible by being attached again", async () => {
  const { world, servers } = await start({ maxLagMs: 2_000 });
  const [old, ...others] = servers;
  partition(
    world,
    old.host,
    others.map(({ host }) => host),
  );
  await world.run(9_000);

  const restart = stopCoordinators(world.coordinators);
  world.runScript(old, 20_000);
  restart();
  await world.run(3_000);
  old.crash();

  await assertNoFailover(world, 3_000);
});

quickScenario("the reason of a blocked failover is withdrawn when the failover proceeds", async () => {
  const { world, servers } = await start();
  const [old] = servers;
  vanish(world, old);
  await runUntil(world, 100, () => world.problems.join().includes("may still accept writes"));

  await runUntil(world, 100, () => world.clock.monotonicMs() - old.exitedMs > PRESUME_DEAD_MS - 1_000);
  await runUntil(world, 1, () => world.committedPrimary !== old);

  assert.deepEqual(world.problems, []);
});

scenario("a role that keeps changing is reported until the other manager has stopped", async () => {
  const { world, servers } = await start();
  const isReported = (): boolean => world.problems.join().includes(`${servers[1].addr} keeps changing`);

  for (let round = 0; round < 7; round++) {
    world.asStranger(servers[1], "REPLICAOF", "127.0.0.1", "0");
    await world.run(3_000);
  }
  assert.ok(isReported(), world.problems.join());

  await world.run(90_000);
  assert.deepEqual(world.problems, []);
  await runUntilHealthy(world, "after the last change");
});

for (const [remedy, limitMs] of [
  ["its agent reconnects", 1_000],
  ["its replicas return", 40_000],
] as const)
  scenario(`a primary without a lease or replicas is fenced, and accepts writes when ${remedy}`, async () => {
    const { world, servers, first } = await start();
    const [primary, ...replicas] = servers;
    world.agentOf(primary).isDisconnected = true;
    // Otherwise the agent gets its lease through Redis.
    primary.deniesClientList = true;
    await world.run(5_000);
    for (const replica of replicas) replica.crash();
    await world.run(20_000);
    for (let second = 0; second < 50; second++) {
      assert.match(
        JSON.stringify(world.findings),
        /keeps being fenced.*Restore the connection.*start the replicas/,
      );
      await world.run(1_000);
    }
    assert.ok(!primary.takesWrites);
    assert.doesNotMatch(JSON.stringify(world.findings), /Sentinel/);

    if (remedy === "its agent reconnects") world.agentOf(primary).isDisconnected = false;
    else for (const replica of replicas) replica.start();
    await world.run(limitMs);

    for (let second = 0; second < 20; second++) {
      assert.ok(world.committedPrimary?.takesWrites, `no writes in second ${second}`);
      await world.run(1_000);
    }
    assert.deepEqual(world.problems, []);
    assert.doesNotMatch(JSON.stringify(world.findings), /fenced/);
    assertHasWrite(first, [primary]);
  });

scenario("a server that restarts without its agent is reported until the agent starts", async () => {
  const { world, servers } = await start();
  const [, replica] = servers;
  world.agentOf(replica).kill();
  replica.crash();
  await world.run(1_000);
  replica.start();

  await runUntil(world, 100, () => world.problems.join().includes(`Failover ignores ${replica.addr}`));
  boot(world, replica);

  await runUntilHealthy(world, "with the agent back");
  assert.deepEqual(world.problems, []);
});
