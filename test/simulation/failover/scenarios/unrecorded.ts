/** A primary takes a new replication ID while no coordinator runs, so the record cannot place the datasets. */
import assert from "node:assert/strict";

import type { FailoverPolicy } from "../../../../common/config/schema/modules/failover-policy.js";
import { stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff, stallAgent } from "../host-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario } from "../scenario.js";
import { assertHasWrite, runUntil, start } from "../scene.js";
import type { FailoverWorld } from "../world.js";

function saveOnlySnapshots(world: FailoverWorld): void {
  for (const each of world.servers) {
    each.disk.persistence = "rdb";
    each.saveEveryMs = Infinity;
    world.asStranger(each, "CONFIG", "REWRITE");
  }
}

/** The failsafe has fenced the primary and resumed it, and both replicas have followed. */
async function startResumed(times = 1, policy: Partial<FailoverPolicy> = {}, hasWitnesses = true) {
  const { world, servers } = await start(policy);
  const [primary, replica] = servers;
  saveOnlySnapshots(world);
  const startCoordinators = stopCoordinators(world.coordinators);
  if (!hasWitnesses) for (const each of servers.slice(1)) world.agentOf(each).kill();
  for (let count = 0; count < times; count++) {
    const heal = partition(world, replica.host, [primary.host]);
    await runUntil(world, 50, () => primary.primary !== null);
    heal();
    await runUntil(world, 50, () => primary.takesWrites);
    await world.run(3_000);
  }
  return { world, servers, startCoordinators };
}

quickScenario(
  "after all servers restart, the one that has the writes of all others is promoted",
  async () => {
    const { world, servers, startCoordinators } = await startResumed();
    for (const each of servers) {
      each.saveRdb();
      await world.run(500);
    }
    for (const each of servers) each.crash();
    const newest = servers[2].entries.at(-1)?.write ?? assert.fail("no write");

    for (const each of servers) each.startsDetached = true;
    for (const each of servers) each.start();
    startCoordinators();
    await runUntil(world, 50, () => servers.every((each) => each.takesWrites || each.link === "connected"));

    assertHasWrite(newest, servers);
  },
);

quickScenario(
  "after all servers restart, the newest dataset wins although it has writes of its own",
  async () => {
    const { world, servers, startCoordinators } = await startResumed();
    servers[0].saveRdb();
    await world.run(500);
    servers[1].saveRdb();
    world.agentOf(servers[2]).kill();
    world.asStranger(servers[2], "REPLICAOF", "NO", "ONE");
    await world.run(500);
    servers[2].saveRdb();
    for (const each of servers) each.crash();

    for (const each of servers) each.startsDetached = true;
    for (const each of servers) each.start();
    world.agentOf(servers[2]).start();
    startCoordinators();
    await world.run(20_000);

    assert.deepEqual(
      servers.map((each) => each.takesWrites),
      [false, false, true],
    );
    assert.deepEqual(world.problems, []);
  },
);

/** Each keeps a replica from receiving the primary's last writes before the fence. */
function crashed(_world: FailoverWorld, replica: SimulatedRedis) {
  replica.crash();
  return async () => replica.start();
}
function partitioned(world: FailoverWorld, replica: SimulatedRedis) {
  const heal = partition(world, replica.host, [world.servers[0].host]);
  // Redis drops a silent link after a minute, and with it the writes in transit.
  return () => world.run(70_000).then(heal);
}

/** What else happens to the only replica that has followed. The returned function runs once the primary is lost. */
const FOLLOWER_FAULTS = [
  ["nothing else fails", crashed, () => () => undefined],
  [
    "its agent is down meanwhile",
    crashed,
    (world, follower) => {
      world.agentOf(follower).kill();
      return () => world.agentOf(follower).start();
    },
  ],
  [
    "its agent stays down",
    partitioned,
    (world, follower) => {
      world.agentOf(follower).kill();
      return () => undefined;
    },
  ],
  [
    "its agent is the last to reach the coordinators",
    partitioned,
    (world, follower) => () => world.clock.after(3_000, stallAgent(world, follower)),
  ],
  [
    "its agent restarts",
    partitioned,
    (world, follower) => () => {
      world.agentOf(follower).kill();
      world.agentOf(follower).start();
    },
  ],
  [
    "its host restarts",
    crashed,
    (world, follower) => () => {
      follower.saveRdb();
      follower.startsDetached = true;
      powerOff(world, follower)();
    },
  ],
] as const;

for (const [fault, causeFence, startFault] of FOLLOWER_FAULTS)
  for (const isPrimaryBack of [false, true])
    quickScenario(
      `a replica that followed a resumed primary outranks one that was ahead before, ${isPrimaryBack ? "with" : "without"} the primary, if ${fault}`,
      async () => {
        const { world, servers } = await start();
        const [primary, follower, left] = servers;
        saveOnlySnapshots(world);
        follower.saveRdb();
        const startCoordinators = stopCoordinators(world.coordinators);
        const endCause = causeFence(world, follower);
        await runUntil(world, 50, () => primary.primary !== null);
        await endCause();
        await runUntil(world, 1, () => primary.takesWrites);
        const heal = partition(world, left.host, [primary.host]);
        const afterLoss = startFault(world, follower);
        await world.run(2_000);
        primary.saveRdb();
        await world.run(500);
        primary.crash();
        const newest = follower.entries.at(-1)?.write ?? assert.fail("no write");

        afterLoss();
        heal();
        primary.startsDetached = true;
        if (isPrimaryBack) primary.start();
        startCoordinators();
        await runUntil(world, 50, () => servers.some((each) => each.takesWrites));

        assertHasWrite(
          newest,
          servers.filter((each) => each.takesWrites),
        );
      },
    );

for (const [resumes, policy] of [
  [2, {}],
  [31, {}],
  [2, { waitReplicas: 1 }],
] as const)
  quickScenario(
    `a primary that was resumed ${resumes} times is replaced without an operator${"waitReplicas" in policy ? ", with wait_replicas" : ""}`,
    async () => {
      const { world, servers, startCoordinators } = await startResumed(resumes, policy);
      const [primary, ...replicas] = servers;
      primary.crash();
      await world.run(100);
      const newest = replicas[0].entries.at(-1)?.write ?? assert.fail("no write");

      startCoordinators();
      await runUntil(world, 50, () => replicas.some((each) => each.takesWrites));

      assertHasWrite(
        newest,
        replicas.filter((each) => each.takesWrites),
      );
    },
  );

quickScenario(
  "a primary that was resumed twice while no replica had an agent is replaced without an operator",
  async () => {
    const { world, servers, startCoordinators } = await startResumed(2, {}, false);
    const [primary, ...replicas] = servers;
    primary.crash();

    for (const each of replicas) world.agentOf(each).start();
    startCoordinators();

    await runUntil(world, 50, () => replicas.some((each) => each.takesWrites));
  },
);

quickScenario(
  "a replica that was promoted by hand does not outrank one with more of the primary's writes",
  async () => {
    const { world, servers } = await start();
    const [primary, promoted, faithful] = servers;
    const startCoordinators = stopCoordinators(world.coordinators);
    const resume = stallAgent(world, promoted);
    world.asStranger(promoted, "REPLICAOF", "NO", "ONE");
    await world.run(1_000);
    primary.crash();
    const newest = faithful.entries.at(-1)?.write ?? assert.fail("no write");
    await world.run(2_000);
    resume();
    await runUntil(world, 50, () => !promoted.takesWrites);
    assert.ok(promoted.replication.offset > faithful.replication.offset);

    startCoordinators();
    await runUntil(world, 50, () => servers.some((each) => each.takesWrites));

    assertHasWrite(
      newest,
      servers.filter((each) => each.takesWrites),
    );
  },
);
