/** Deterministic regression scenarios, most of them for bugs that the random simulation found. */
import assert from "node:assert/strict";

import { FENCE_ADDR } from "../../../../common/redis/status.js";
import { nodeKey } from "../../../../common/model/node.js";
import { encodeCommand } from "../../../../coordinator/state/codec.js";
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import { primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { effort } from "../../../support/effort.js";
import type { SimulatedRedis } from "../redis.js";
import { quickScenario, scenario } from "../scenario.js";
import { assertHasWrite, partitionFromCoordinators, runUntil, runUntilHealthy, start } from "../scene.js";
import type { ThreeServers } from "../scene.js";
import type { MemberModel } from "../tier-model.js";
import { FailoverWorld } from "../world.js";

quickScenario("an empty primary that is fenced while still loading stays fenced afterwards", async () => {
  const { world, servers, first } = await start();
  const [old] = servers;

  old.crash();
  old.start({ isWiped: true, loadMs: 250 });
  await runUntilHealthy(world, "after its start");

  assertHasWrite(first, servers);
});

scenario(
  "replicas that request a sync from an empty primary keep their data, whenever it restarts",
  async () => {
    // The local agent checks the server every 250 ms.
    for (const afterMs of [0, 50, 100, 150, 200]) {
      const { world, servers, first } = await start();
      const [old] = servers;
      await world.run(afterMs);

      old.crash();
      // Restart before the replicas reconnect, and before a coordinator points them to another primary.
      old.start({ isWiped: true, loadMs: 0 });
      for (const { process } of world.tier.members) process.freeze();
      await world.run(500);
      for (const { process } of world.tier.members) process.wake();
      await runUntilHealthy(world, "after its start");

      assertHasWrite(first, servers);
    }
  },
);

scenario("a pending full sync from an empty primary is cancelled when its agent reconnects", async () => {
  const { world, servers, first } = await start();
  const [old] = servers;
  const frozen = [...world.agents, ...world.tier.members].map(({ process }) => process);

  old.syncDelayMs = 2_000;
  old.crash();
  for (const process of frozen) process.freeze();
  old.start({ isWiped: true, loadMs: 0 });
  // Replicas try to reconnect every second.
  await world.run(1_200);
  world.agentOf(old).wake();
  await world.run(3_000);
  for (const process of frozen) process.wake();
  await runUntilHealthy(world, "after its start");

  assertHasWrite(first, servers);
});

scenario("an empty primary does not overwrite its replicas even if its local agent hangs", async () => {
  for (const frozenMs of [20, 500, 2_000, 10_000]) {
    const { world, servers, first } = await start();
    const [old, ...others] = servers;

    world.agentOf(old).process.freeze();
    for (const { process } of world.tier.members) process.freeze();
    old.crash();
    await world.run(20);
    old.start({ isWiped: true, loadMs: 0 });
    await world.run(frozenMs);
    assertHasWrite(first, others);
    for (const { process } of world.tier.members) process.wake();
    await world.run(frozenMs);
    assertHasWrite(first, others);
    // With an AOF, the writes that it has accepted since could pass for its old data, so the operator decides.
    if (frozenMs === 10_000) world.promote(others[0].addr, { force: true });
    world.agentOf(old).wake();
    await runUntilHealthy(world, "after its start");

    assertHasWrite(first, servers);
  }
});

scenario(
  "an empty primary is recognized as restarted even if its agent restarts while it loads",
  async () => {
    const { world, servers, first } = await start();
    const [old] = servers;
    const agent = world.agentOf(old);

    old.crash();
    old.start({ isWiped: true, loadMs: 400 });
    for (const { process } of world.tier.members) process.freeze();
    await world.run(200);
    agent.kill();
    agent.start();
    await world.run(1_000);
    for (const { process } of world.tier.members) process.wake();
    await runUntilHealthy(world, "after its start");

    assertHasWrite(first, servers);
  },
);

scenario("the new primary keeps its role when the former primary restarts and loads its data", async () => {
  for (const frozenMs of [100, 150, 200, 250, 300]) {
    const { world, servers, first } = await start();
    const [old] = servers;

    old.crash();
    await world.run(frozenMs);
    old.start({ loadMs: 5_000 });
    await runUntilHealthy(world, "after its start");

    const { size } = (world.tier.leader as MemberModel).state.failovers;
    assert.equal(size, 2, "the first choice, and one in place of the old one");
    assertHasWrite(first, servers);
  }
});

scenario(
  "a chosen replica that loses its data before the promotion does not become the primary",
  async () => {
    const { world, servers, first } = await start();
    const [old, next, other] = servers;

    next.crash();
    next.start({ isWiped: true, loadMs: 0 });
    old.crash();
    const command = { type: "beginFailover", cluster: "cache", from: null, to: next.addr } as const;
    world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: BY_AUTO_FAILOVER, command }));
    await runUntilHealthy(world, "without the old one");

    assert.equal(other.primary, null);
    assertHasWrite(first, [next, other]);
  },
);

scenario("a server that missed two primary changes is not promoted over an up-to-date replica", async () => {
  const { world, servers } = await start();
  const [old, next, stale] = servers;

  stale.crash();
  old.crash();
  await runUntilHealthy(world, "without the old one");
  old.start({ loadMs: 0 });
  await runUntilHealthy(world, "with the old one again");
  world.promote(old.addr);
  await world.run(1_000);
  const late = old.entries.at(-1)?.write ?? 0;
  await world.run(100);
  // Delay the full sync, so that the stale server does not get the newer data.
  old.syncDelayMs = 60_000;
  stale.start({ loadMs: 0 });
  await world.run(1_000);
  old.crash();
  await world.run(1_000);
  world.promote(stale.addr);
  await world.run(2_000);
  world.promote(next.addr);
  await runUntilHealthy(world, "without the old one");

  assertHasWrite(late, [next, stale]);
});

scenario("a switchover begun by a deposed leader is still brought to an end", async () => {
  const { world, servers } = await start();
  const [old, next] = servers;

  const command = { type: "beginFailover", cluster: "cache", from: old.addr, to: next.addr } as const;
  world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: "operator", command }));

  await runUntilHealthy(world, "with the abandoned switchover");
});

scenario(
  "a coordinator that rejected a switchover as a follower keeps the current primary when it becomes the leader",
  async () => {
    const { world, servers } = await start();
    const [, next, other] = servers;
    const { leader } = world.tier;
    for (const { member, failovers } of world.coordinators) {
      if (member === leader) continue;
      const refused = assert.rejects(
        failovers.promote({ cluster: "cache", addr: other.addr }, { by: "operator", requestId: "" }),
      );
      await world.run(4_000);
      await refused;
    }
    world.promote(next.addr);
    await world.run(1_000);
    const changes = leader?.state.failovers.size;

    leader?.process.freeze();
    await world.run(8_000);

    assert.equal(world.unhealthyReason, "");
    assert.equal(world.tier.leader?.state.failovers.size, changes, "the primary went on");
  },
);

scenario("two servers that replicate from each other are pointed back to the primary", async () => {
  const { world, servers } = await start();
  const [old, next, other] = servers;

  for (const { host } of [old, other]) for (const { id } of world.tier.members) world.network.cut(id, host);
  world.asStranger(old, "REPLICAOF", ...other.addr.split(":"));
  await runUntil(world, 100, () => next.primary === null);
  await world.run(1_000);
  world.network.heal();

  await runUntilHealthy(world, "after the stranger");
});

quickScenario(
  "a fresher replica that becomes reachable while the old lease expires is promoted instead of the first choice",
  async () => {
    const { world, servers } = await start({ downAfterMs: 1_000 });
    // Without the count of failsafe queries, the leader waits for more than a second after it detaches a replica.
    for (const redis of servers) redis.hasErrorStats = false;
    const [old, behind, ahead] = servers;
    const { network } = world;

    for (const [from, to] of [
      [old, behind],
      [behind, old],
    ] as const)
      network.cut(from.host, to.host);
    await world.run(200);
    const late = old.entries.at(-1)?.write ?? 0;
    await world.run(100);
    partitionFromCoordinators(world, ahead);
    network.power(old.host, false);
    world.agentOf(old).kill();
    old.crash();
    await runUntil(world, 20, () => behind.primary === FENCE_ADDR);
    network.heal();
    network.power(old.host, false);
    await runUntilHealthy(world, "without the old one");

    assertHasWrite(late, [behind, ahead]);
  },
);

scenario("a lease from before a switchover is invalid when its holder is promoted manually", async () => {
  // The local agent checks the server every 250 ms and renews its lease every 300 ms.
  for (const afterMs of [0, 50, 100, 150, 200]) {
    const { world, servers } = await start();
    const [old, next] = servers;
    await world.run(afterMs);

    world.promote(next.addr);
    await runUntil(world, 1, () => next.primary === null && !old.isPaused);
    partitionFromCoordinators(world, old);
    world.asStranger(old, "REPLICAOF", "NO", "ONE");
    // Longer than any lease, so that the fencing rules would detect a split brain.
    await world.run(3_000);
    world.network.heal();

    await runUntilHealthy(world, "after the stranger");
  }
});

scenario("a primary that only its replicas can reach stays while they receive its writes", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;
  const { interruptions } = old;

  // Otherwise the replicas' agents would report that the primary works.
  for (const redis of others) world.agentOf(redis).kill();
  partitionFromCoordinators(world, old);
  await world.run(30_000);

  assert.deepEqual([old.takesWrites, old.interruptions], [true, interruptions]);
});

scenario(
  "a replica that was unreachable is pointed to the new primary even if its link to the dead host looks up",
  async () => {
    const { world, servers } = await start();
    const [old, ...others] = servers;

    partitionFromCoordinators(world, others[1]);
    world.network.power(old.host, false);
    world.agentOf(old).kill();
    old.crash();
    await runUntil(world, 20, () => others[0].primary === null);
    world.network.heal();
    world.network.power(old.host, false);

    await runUntilHealthy(world, "without the old one");
  },
);

scenario("a restarted primary gets no lease while another server is about to be promoted", async () => {
  // The leader chooses the new primary at about these times.
  for (const afterMs of [204, 222, 228, 234]) {
    const { world, servers } = await start();
    const [old] = servers;
    world.network.maxDelayMs = 40;

    old.crash();
    await world.run(afterMs);
    old.start({ loadMs: 300 });
    await world.run(90);
    partitionFromCoordinators(world, old);
    await runUntil(world, 5, () => old.primary !== null);
    world.asStranger(old, "REPLICAOF", "NO", "ONE");
    // Longer than any lease, so that the fencing rules would detect a split brain.
    await world.run(2_000);
    world.network.heal();

    await runUntilHealthy(world, "after the stranger");
  }
});

scenario(
  "the leader chooses again if its choice of primary is committed only after a long delay",
  async () => {
    const { world, servers } = await start();
    const [old, ...others] = servers;
    const { leader, members } = world.tier;

    for (const { host } of others) {
      world.network.cut(old.host, host);
      world.network.cut(host, old.host);
    }
    await world.run(1_000);
    const late = old.entries.at(-1)?.write ?? 0;
    old.crash();
    for (const member of members) {
      if (member === leader) continue;
      member.process.freeze();
      // Prevent an election, so that the same coordinator is the leader afterwards.
      member.electionTimeoutMs = Infinity;
    }
    await world.run(500);
    old.start({ loadMs: 0 });
    world.network.heal();
    await world.run(5_000);
    for (const { process } of members) process.wake();
    await runUntilHealthy(world, "after the choice");

    assertHasWrite(late, servers);
  },
);

scenario(
  "a former primary that restarts empty does not overwrite a replica that still points to it",
  async () => {
    const { world, servers, first } = await start();
    const [old, next, late] = servers;
    const { tier, clock } = world;

    partitionFromCoordinators(world, late);
    old.crash();
    await runUntil(world, 20, () => next.primary === null);
    await world.run(1_000);
    for (const { process } of tier.members) process.freeze();
    old.syncDelayMs = 2_000;
    // Restart just before the replica's next reconnection attempt, which happens every second.
    await world.run(1_999 - (clock.monotonicMs() % 1_000));
    old.start({ isWiped: true, loadMs: 0 });
    await world.run(4_000);
    for (const { process } of tier.members) process.wake();
    world.network.heal();
    await runUntilHealthy(world, "after its start");

    assertHasWrite(first, servers);
  },
);

scenario("a primary that restarts with its data accepts no writes until it gets a lease", async () => {
  const { world, servers } = await start();
  const [old] = servers;
  for (const { process } of world.tier.members) process.freeze();

  old.crash();
  old.start({ loadMs: 100 });
  const kept = old.entries.length;
  for (let write = -1; write > -300; write--) {
    old.write(write);
    await world.run(1);
  }

  assert.equal(old.entries.length, kept);
});

scenario("no replica is promoted while the primary is partitioned and its local agent hangs", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;
  const { process } = world.agentOf(old);

  process.freeze();
  await world.run(5_000);
  for (const { host } of others) {
    world.network.cut(old.host, host);
    world.network.cut(host, old.host);
  }
  partitionFromCoordinators(world, old);
  await world.run(10_000);

  assert.ok(old.takesWrites);
  assert.ok(!others.some(({ takesWrites }) => takesWrites));
  world.network.heal();
  world.agentOf(old).wake();
  await runUntilHealthy(world, "when all are back");
});

scenario(
  "two out-of-sync replicas that replicate from each other are pointed back to the primary",
  async () => {
    const { world, servers } = await start();
    const [old, one, other] = servers;

    old.syncDelayMs = 60_000;
    for (const each of [one, other]) {
      each.crash();
      each.start({ isWiped: true, loadMs: 0 });
    }
    await world.run(3_000);
    world.asStranger(one, "REPLICAOF", ...other.addr.split(":"));
    world.asStranger(other, "REPLICAOF", ...one.addr.split(":"));
    old.syncDelayMs = 0;

    await runUntilHealthy(world, "after the stranger");
  },
);

scenario("a manual promotion completes while automatic failover is backing off", async () => {
  const { world, servers } = await start();
  const [old] = servers;
  old.crash();
  await runUntilHealthy(world, "without the old one");
  old.start({ loadMs: 0 });
  await runUntilHealthy(world, "with the old one again");

  // The second failure within a minute.
  servers.find(({ primary }) => primary === null)?.crash();
  await world.run(3_000);
  const [silent, to] = servers.filter(({ process }) => process.isRunning);
  silent?.process.freeze();
  // Another change is committed while the leader is waiting for the frozen server to respond.
  world.promote(to?.addr ?? "");
  await world.run(100);
  const command = { type: "beginFailover", cluster: "cache", from: null, to: to?.addr ?? "" } as const;
  world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: "operator", command }));
  await runUntil(world, 20, () => to?.takesWrites === true);
});

scenario(
  "a server promoted by a leader that died keeps its writes, whenever it closes the next leader's connection",
  async () => {
    for (let afterMs = 0; afterMs < 20; afterMs++) {
      const { world, servers } = await start();
      const [old, ...others] = servers;

      old.crash();
      await runUntil(world, 0.1, () => others.some(({ takesWrites }) => takesWrites));
      const next = others.find(({ takesWrites }) => takesWrites) as SimulatedRedis;
      next.write(-1);
      world.tier.leader?.process.kill();
      await runUntil(world, 1, () => world.tier.leader !== null);
      await world.run(afterMs);
      // The local agent does this when no leader confirms the promotion.
      world.asStranger(next, "CLIENT", "KILL", "TYPE", "normal");
      await runUntilHealthy(world, `after a hang-up at ${afterMs} ms`);

      assertHasWrite(-1, others);
      const abandoned = [...(world.tier.leader?.state.failovers.values() ?? [])].filter(
        ({ end }) => end?.isDone !== true,
      );
      assert.deepEqual(abandoned, [], `after a hang-up at ${afterMs} ms`);
    }
  },
);

scenario(
  "the freshest replica is not skipped because it closes the connection during the leader's query",
  async () => {
    for (let afterMs = 0; afterMs < 12; afterMs++) {
      const { world, servers } = await start();
      const [old, behind, ahead] = servers;
      world.network.cut(old.host, behind.host);
      old.write(-1);
      await world.run(10);

      old.crash();
      const key = nodeKey({ cluster: "cache", addr: old.addr });
      await runUntil(world, 0.5, () => world.tier.leader?.state.nodes.get(key)?.state === "down");
      await world.run(afterMs / 2);
      world.asStranger(ahead, "CLIENT", "KILL", "TYPE", "normal");
      await runUntilHealthy(world, `after a hang-up at ${afterMs / 2} ms`);

      assertHasWrite(-1, [behind, ahead]);
    }
  },
);

scenario(
  "an empty primary does not overwrite its replicas even if it restarts before its local agent",
  async () => {
    const { world, servers, first } = await start();
    const [old] = servers;
    world.agentOf(old).kill();
    await world.run(1_000);

    old.crash();
    old.start({ isWiped: true, loadMs: 0 });
    await world.run(3_000);
    world.agentOf(old).start();
    await runUntilHealthy(world, "after its start");

    assertHasWrite(first, servers);
  },
);

scenario(
  "a replica that was attached to one primary is backed up before the next primary overwrites it",
  async () => {
    const { world, servers } = await start();
    const [old, next, replica] = servers;
    world.promote(next.addr);
    await world.run(2_000);
    old.crash();
    await world.run(1_000);
    next.write(-1);
    await world.run(100);
    assertHasWrite(-1, [replica]);
    // The leader attaches the replica again, and its dataset does not change afterwards.
    Object.assign(next, { write: () => undefined });
    await world.run(100);
    world.asStranger(replica, "REPLICAOF", ...FENCE_ADDR.split(":"));
    await runUntil(world, 10, () => replica.primary === next.addr && replica.link === "connected");

    // The replica now holds the only copy of that write, and the operator promotes a server that lacks it.
    replica.process.freeze();
    next.crash();
    next.start({ isWiped: true, loadMs: 0 });
    next.crash();
    old.start({ loadMs: 0 });
    world.promote(old.addr, { force: true });
    await runUntil(world, 100, () => world.committedPrimary === old && old.takesWrites);
    assert.equal(world.backups, 0);
    replica.process.wake();
    await runUntilHealthy(world, "after the forced promotion");

    assert.ok(!replica.entries.some(({ write }) => write === -1));
    assert.equal(world.backups, 1);
  },
);

const CHANGE_CAUSES: Readonly<Record<string, (world: FailoverWorld, servers: ThreeServers) => void>> = {
  "primary crash": (_world, [old]) => old.crash(),
  "primary hang": (_world, [old]) => old.process.freeze(),
  "planned switchover": (world, [, next]) => world.promote(next.addr),
};
/** The time from choosing the new primary until the last step of the change is recorded. */
const STEPS_MS = 60;

for (const [name, cause] of Object.entries(CHANGE_CAUSES)) {
  scenario(
    `${name}: at whichever step the leader dies, the next leader finishes the change and no write is lost`,
    async () => {
      const rounds = effort("ROUNDS", { usual: 6, all: STEPS_MS });
      for (let afterMs = 0; afterMs < STEPS_MS; afterMs += STEPS_MS / rounds) {
        const { world, servers } = await start();
        const leader = world.tier.leader as MemberModel;
        const last = servers[1].entries.at(-1)?.write ?? 0;

        cause(world, servers);
        await runUntil(world, 1, () => failoverInProgress(leader.state, "cache") !== undefined);
        await world.run(afterMs);
        leader.process.kill();
        const writable = servers.find(({ takesWrites }) => takesWrites);
        writable?.write(-1);
        await world.run(6_000);
        servers[0].process.wake();
        await runUntilHealthy(world, `after ${afterMs} ms`);

        const living = servers.filter(({ process }) => !process.isDead);
        assertHasWrite(writable === undefined ? last : -1, living);
      }
    },
  );
}

scenario(
  "a replica that missed a switchover does not keep replicating through the former primary",
  async () => {
    const { world, servers } = await start();
    const [old, next, other] = servers;
    const leader = world.tier.leader as MemberModel;

    world.promote(next.addr);
    await runUntil(world, 0.1, () => primaryRecord(leader.state, "cache")?.to === next.addr);
    partitionFromCoordinators(world, other);
    await world.run(100);
    // Killing the leader also drops the commands that it has not sent yet.
    leader.process.kill();
    await world.run(5_000);
    assert.deepEqual([other.primary, other.link], [old.addr, "connected"]);
    for (const { id } of world.tier.members.filter((each) => each !== leader)) {
      world.network.restore(id, other.host);
      world.network.restore(other.host, id);
    }

    await runUntil(world, 100, () => other.primary === next.addr);
  },
);

quickScenario(
  "a new leader reports no error about a switchover that its predecessor finished with its last entry",
  async () => {
    const { world, servers } = await start();
    const [, next] = servers;
    const leader = world.tier.leader as MemberModel;

    world.promote(next.addr);
    await runUntil(world, 0.1, () => primaryRecord(leader.state, "cache")?.to === next.addr);
    leader.process.kill();
    await runUntilHealthy(world, "with the next leader");

    assert.notEqual(world.tier.leader, leader);
    assert.deepEqual(world.loggedErrors, []);
  },
);

scenario(
  "a primary that is fenced before any replica has synced is not replaced by an empty replica",
  async () => {
    const world = new FailoverWorld(1);
    const [primary, ...others] = world.servers as unknown as ThreeServers;
    // Without a replica, Redis does not advance its replication offset.
    Object.assign(primary, { entries: [{ write: -1 }], write: () => undefined, syncDelayMs: 5_000 });
    for (const each of others) Object.assign(each, { write: () => undefined });
    await runUntil(world, 10, () => others.every((each) => each.primary === primary.addr));

    world.asStranger(primary, "REPLICAOF", ...FENCE_ADDR.split(":"));
    await runUntilHealthy(world, "after the fence");

    assertHasWrite(-1, world.servers);
  },
);
