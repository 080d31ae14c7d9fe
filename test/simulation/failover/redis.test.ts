/** The simulated server against the behaviour of Redis 7.0.15, and the data loss rule without any failover code. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { parseInfo } from "../../../common/redis/info-text.js";
import type { Persistence } from "./redis-disk.js";
import { infoReply } from "./redis-info.js";
import { DETACHED } from "./redis.js";
import type { SimulatedRedis } from "./redis.js";
import { FailoverWorld } from "./world.js";

/** A primary and a replica with three writes. No coordinator or agent runs, and clients stop after one write. */
async function startPair(persistence: Persistence) {
  const world = new FailoverWorld(1);
  const [primary, replica] = world.servers as readonly [SimulatedRedis, SimulatedRedis];
  for (const { process } of [...world.tier.members, ...world.agents]) process.kill();
  for (const redis of world.servers) redis.disk.persistence = persistence;
  world.writeEveryMs = Infinity;
  replica.replication.replicateFrom(primary.addr);
  primary.write(-1);
  await world.run(500);
  primary.write(-2);
  await world.run(10);
  return { world, primary, replica };
}

function fields(redis: SimulatedRedis, ...names: readonly string[]): readonly (string | undefined)[] {
  const all = parseInfo(infoReply(redis, []));
  return names.map((name) => all.get(name));
}

async function restartBoth(
  world: FailoverWorld,
  primary: SimulatedRedis,
  replica: SimulatedRedis,
): Promise<void> {
  replica.startsDetached = true;
  for (const redis of [primary, replica]) {
    redis.shutDown();
    await world.run(1_500);
  }
  for (const redis of [primary, replica]) redis.start();
  await world.run(500);
}

// test/long/chaos.test.ts shows the same on Valkey.
test("a replica that flushes before a failed transfer loses its data and keeps its offset", async () => {
  const { world, primary, replica } = await startPair("none");
  const position = fields(replica, "master_replid", "master_repl_offset");
  replica.disklessLoad = "flush-before-load";

  primary.replication.overflow();
  await world.run(50);
  assert.deepEqual(fields(replica, "loading"), ["1"]);
  primary.crash();
  await world.run(50);

  assert.deepEqual(fields(replica, "loading", "db0", "repl_backlog_active"), ["0", undefined, "0"]);
  assert.deepEqual(fields(replica, "master_replid", "master_repl_offset"), position);
});

test("in the other diskless modes a replica keeps its data after a failed transfer", async () => {
  for (const mode of ["disabled", "on-empty-db", "swapdb"] as const) {
    const { world, primary, replica } = await startPair("none");
    replica.disklessLoad = mode;

    primary.replication.overflow();
    await world.run(50);
    assert.equal(replica.link, "sync");
    primary.crash();
    await world.run(50);

    assert.equal(replica.entries.length, 3, mode);
  }
});

test("WAIT 1 confirms a write only when a replica has it", async () => {
  const { world, primary, replica } = await startPair("none");
  const replies: boolean[] = [];
  const writeAndWait = async (write: number): Promise<void> => {
    primary.write(write);
    primary.replication.waitForReplicas({ replicas: 1, isAof: false }, 1_000, (isConfirmed) =>
      replies.push(isConfirmed),
    );
    await world.run(100);
  };

  await writeAndWait(-3);
  assert.deepEqual(replies, [true]);
  world.network.cut(primary.host, replica.host);
  await writeAndWait(-4);
  await world.run(1_000);

  assert.deepEqual(replies, [true, false]);
});

test("WAIT 2 needs two replicas", async () => {
  const { world, primary } = await startPair("none");
  const replies: boolean[] = [];
  const writeAndWait = async (write: number): Promise<void> => {
    primary.write(write);
    primary.replication.waitForReplicas({ replicas: 2, isAof: false }, 1_000, (reply) => replies.push(reply));
    await world.run(1_100);
  };

  await writeAndWait(-3);
  const third = world.servers[2] as SimulatedRedis;
  third.entries = [];
  third.replication.replicateFrom(primary.addr);
  await writeAndWait(-4);

  assert.deepEqual(replies, [false, true]);
});

test("a write that WAITAOF confirmed survives a power loss of the primary and the replica", async () => {
  for (const isAof of [true, false]) {
    const { world, primary, replica } = await startPair("aof-everysec");
    primary.write(-3);

    primary.replication.waitForReplicas({ replicas: 1, isAof }, 3_000, (isConfirmed) => {
      assert.ok(isConfirmed);
      for (const redis of [primary, replica]) {
        world.network.power(redis.host, false);
        redis.crash();
      }
    });
    await world.run(3_500);

    for (const { entries, process } of [primary, replica])
      assert.deepEqual([process.isDead, entries.some(({ write }) => write === -3)], [true, isAof]);
  }
});

test("a restart from an AOF keeps the data and loses the replication position", async () => {
  const { world, primary, replica } = await startPair("aof-always");
  const { id } = primary.replication;

  await restartBoth(world, primary, replica);
  primary.write(-3);

  for (const redis of [primary, replica]) {
    const names = ["master_repl_offset", "second_repl_offset", "repl_backlog_active"];
    assert.deepEqual(fields(redis, ...names), ["0", "-1", "0"]);
    assert.notEqual(redis.replication.id, id);
  }
  assert.deepEqual([primary.entries.length, replica.entries.length], [4, 3]);
  assert.deepEqual(fields(replica, "slave_repl_offset", "master_link_down_since_seconds"), ["1", "-1"]);
});

test("a restart from an RDB file restores the position, with a backlog only on the primary", async () => {
  const { world, primary, replica } = await startPair("rdb");
  const { id } = primary.replication;

  await restartBoth(world, primary, replica);

  const names = ["master_repl_offset", "second_repl_offset", "repl_backlog_active"];
  assert.deepEqual(fields(primary, "master_replid2", ...names), [id, "237", "238", "1"]);
  assert.deepEqual(fields(replica, "master_replid", ...names), [id, "237", "-1", "0"]);
  assert.equal(replica.primary, DETACHED);
});

for (const [persistence, afterCrash, afterPowerLoss] of [
  ["aof-always", 3, 3],
  ["aof-everysec", 3, 0],
  ["rdb", 0, 0],
] as const)
  test(`${persistence} keeps ${afterCrash} recent writes in a crash and ${afterPowerLoss} in a power loss`, async () => {
    const crashed = await startPair(persistence);
    const unpowered = await startPair(persistence);

    crashed.primary.crash();
    unpowered.world.network.power(unpowered.primary.host, false);
    unpowered.primary.crash();

    assert.equal(crashed.primary.entries.length, afterCrash);
    assert.equal(unpowered.primary.entries.length, afterPowerLoss);
  });

/** The primary has one write that its replica lacks, and the replica is promoted. */
async function diverge() {
  const { world, primary, replica } = await startPair("aof-always");
  replica.replication.promote();
  primary.write(-3);
  return { world, primary, resync: () => primary.replication.replicateFrom(replica.addr) };
}

test("a full sync that replaces the last copy of a write breaks the rule", async () => {
  const { world, resync } = await diverge();

  resync();

  await assert.rejects(world.run(500), /no acknowledged write is destroyed: .* last copy of 1 on/);
});

test("a write in a backup counts as kept", async () => {
  const { world, primary, resync } = await diverge();
  const backup = world.backUp(primary);
  await world.run(500);

  resync();
  await world.run(500);

  assert.equal((await backup).keys, 4);
  assert.equal(primary.entries.length, 3);
});

test("a busy server acknowledges its script's write before it runs a queued REPLICAOF", async () => {
  const { world, primary } = await startPair("none");

  world.runScript(primary, 5_000);
  world.asStranger(primary, "REPLICAOF", ...DETACHED.split(":"));
  await world.run(4_000);
  assert.deepEqual([primary.activity, primary.primary], ["busy", null]);
  await world.run(2_000);

  assert.deepEqual([primary.activity, primary.primary, primary.entries.length], [null, DETACHED, 4]);
});
