/** What chance has found once, step by step. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { FENCE_ADDR } from "../../../redis/status.js";
import { nodeKey } from "../../../common/model/node.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import { AUTOMATIC } from "../../../common/model/failover.js";
import { failoverUnderWay } from "../../../coordinator/state/failovers.js";
import { primaryRecord } from "../../../coordinator/state/primary.js";
import { effort } from "../../support/effort.js";
import { setUpReplication, runUntilHealthy } from "./run.js";
import type { SimulatedRedis } from "./redis.js";
import type { Member } from "./tier.js";
import { World } from "./world.js";

const LIMIT_MS = 30_000;

type Three = readonly [SimulatedRedis, SimulatedRedis, SimulatedRedis];

async function start(): Promise<{ readonly world: World; readonly servers: Three; readonly first: number }> {
  const world = new World(1);
  await setUpReplication(world);
  await world.run(3_000);
  const servers = world.servers as unknown as Three;
  return { world, servers, first: servers[0].entries[0]?.write ?? 0 };
}

function mustHave(write: number, servers: readonly SimulatedRedis[]): void {
  for (const { addr, entries } of servers)
    assert.ok(
      entries.some((each) => each.write === write),
      `${addr} has lost a write`,
    );
}

async function until(world: World, everyMs: number, isSo: () => boolean): Promise<void> {
  const limitMs = world.clock.monotonicMs() + LIMIT_MS;
  while (!isSo()) {
    assert.ok(world.clock.monotonicMs() < limitMs, `nothing comes of it: ${String(isSo)}`);
    await world.run(everyMs);
  }
}

/** From the coordinators alone. */
function cutOff({ network, tier }: World, { host }: SimulatedRedis): void {
  for (const { id } of tier.members) {
    network.cut(id, host);
    network.cut(host, id);
  }
}

test("an empty primary that still loads when it is told to take no writes takes none afterwards", async () => {
  const { world, servers, first } = await start();
  const [old] = servers;

  old.crash();
  old.start({ isWiped: true, loadMs: 250 });
  await runUntilHealthy(world, "after its start");

  mustHave(first, servers);
});

test("replicas that have asked an empty primary for its data keep their own, whenever it starts", async () => {
  // The agent beside it looks at it every 250 ms.
  for (const afterMs of [0, 50, 100, 150, 200]) {
    const { world, servers, first } = await start();
    const [old] = servers;
    await world.run(afterMs);

    old.crash();
    // Before they ask whether it is back, and before a coordinator has them follow another one.
    old.start({ isWiped: true, loadMs: 0 });
    for (const { process } of world.tier.members) process.freeze();
    await world.run(500);
    for (const { process } of world.tier.members) process.wake();
    await runUntilHealthy(world, "after its start");

    mustHave(first, servers);
  }
});

test("a copy of an empty primary's data that has been asked for is not given once its agent has met it", async () => {
  const { world, servers, first } = await start();
  const [old] = servers;
  const standing = [world.agentOf(old).process, ...world.tier.members.map(({ process }) => process)];

  old.syncDelayMs = 2_000;
  old.crash();
  for (const process of standing) process.freeze();
  old.start({ isWiped: true, loadMs: 0 });
  // Replicas ask every second.
  await world.run(1_200);
  world.agentOf(old).wake();
  await world.run(3_000);
  for (const process of standing) process.wake();
  await runUntilHealthy(world, "after its start");

  mustHave(first, servers);
});

test("an empty primary gives nothing to its replicas, though the agent beside it stands still", async () => {
  for (const awayMs of [20, 500, 2_000, 10_000]) {
    const { world, servers, first } = await start();
    const [old, ...others] = servers;

    world.agentOf(old).process.freeze();
    for (const { process } of world.tier.members) process.freeze();
    old.crash();
    await world.run(20);
    old.start({ isWiped: true, loadMs: 0 });
    await world.run(awayMs);
    mustHave(first, others);
    for (const { process } of world.tier.members) process.wake();
    await world.run(awayMs);
    mustHave(first, others);
    // With an AOF, the writes that it has accepted since could pass for its old data, so the operator decides.
    if (awayMs === 10_000) world.promote(others[0].addr, { force: true });
    world.agentOf(old).wake();
    await runUntilHealthy(world, "after its start");

    mustHave(first, servers);
  }
});

test("an empty primary is met as one that has just started, though its agent starts anew while it loads", async () => {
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

  mustHave(first, servers);
});

test("a new primary goes on leading when the old one is back and loads its data", async () => {
  for (const awayMs of [100, 150, 200, 250, 300]) {
    const { world, servers, first } = await start();
    const [old] = servers;

    old.crash();
    await world.run(awayMs);
    old.start({ loadMs: 5_000 });
    await runUntilHealthy(world, "after its start");

    const { size } = (world.tier.leader as Member).state.failovers;
    assert.equal(size, 2, "the first choice, and one in place of the old one");
    mustHave(first, servers);
  }
});

test("a new primary that has lost its data before it led does not lead", async () => {
  const { world, servers, first } = await start();
  const [old, next, other] = servers;

  next.crash();
  next.start({ isWiped: true, loadMs: 0 });
  old.crash();
  const command = { type: "beginFailover", cluster: "cache", from: null, to: next.addr } as const;
  world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: AUTOMATIC, command }));
  await runUntilHealthy(world, "without the old one");

  assert.equal(other.primary, null);
  mustHave(first, [next, other]);
});

test("one that was away while the primary changed twice is not promoted before one that has gone on", async () => {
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
  // It remains without the data of the others.
  old.syncDelayMs = 60_000;
  stale.start({ loadMs: 0 });
  await world.run(1_000);
  old.crash();
  await world.run(1_000);
  world.promote(stale.addr);
  await world.run(2_000);
  world.promote(next.addr);
  await runUntilHealthy(world, "without the old one");

  mustHave(late, [next, stale]);
});

test("a change that a deposed coordinator has begun comes to its end", async () => {
  const { world, servers } = await start();
  const [old, next] = servers;

  const command = { type: "beginFailover", cluster: "cache", from: old.addr, to: next.addr } as const;
  world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: "operator", command }));

  await runUntilHealthy(world, "with the change that nobody carries out");
});

test("a coordinator that could not carry out a change knows the primary when it leads", async () => {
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

  assert.equal(world.unrest, "");
  assert.equal(world.tier.leader?.state.failovers.size, changes, "the primary went on");
});

test("two that follow each other are brought back to the primary", async () => {
  const { world, servers } = await start();
  const [old, next, other] = servers;

  for (const { host } of [old, other]) for (const { id } of world.tier.members) world.network.cut(id, host);
  world.asStranger(old, "REPLICAOF", ...other.addr.split(":"));
  await until(world, 100, () => next.primary === null);
  await world.run(1_000);
  world.network.heal();

  await runUntilHealthy(world, "after the stranger");
});

test("one who has more, and comes within reach while an old lease runs out, leads in place of who was chosen", async () => {
  const { world, servers } = await start();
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
  cutOff(world, ahead);
  network.power(old.host, false);
  world.agentOf(old).kill();
  old.crash();
  await until(world, 20, () => behind.primary === FENCE_ADDR);
  network.heal();
  network.power(old.host, false);
  await runUntilHealthy(world, "without the old one");

  mustHave(late, [behind, ahead]);
});

test("a lease of before a planned change counts for nothing when a stranger promotes its holder", async () => {
  // The agent beside it looks at it every 250 ms, and asks for another lease every 300 ms.
  for (const afterMs of [0, 50, 100, 150, 200]) {
    const { world, servers } = await start();
    const [old, next] = servers;
    await world.run(afterMs);

    world.promote(next.addr);
    await until(world, 1, () => next.primary === null && !old.isPaused);
    cutOff(world, old);
    world.asStranger(old, "REPLICAOF", "NO", "ONE");
    // Longer than any lease: the observer tells of two that take writes.
    await world.run(3_000);
    world.network.heal();

    await runUntilHealthy(world, "after the stranger");
  }
});

test("what a primary still takes that no coordinator reaches is not lost", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;

  cutOff(world, old);
  await until(world, 20, () => old.primary !== null);
  const last = old.entries.at(-1)?.write ?? 0;
  await until(world, 20, () => others.some(({ primary }) => primary === null));
  world.network.heal();
  await runUntilHealthy(world, "with the old one again");

  mustHave(last, servers);
});

test("one that was out of reach follows the new primary, though it has not noticed that the old one's host is gone", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;

  cutOff(world, others[1]);
  world.network.power(old.host, false);
  world.agentOf(old).kill();
  old.crash();
  await until(world, 20, () => others[0].primary === null);
  world.network.heal();
  world.network.power(old.host, false);

  await runUntilHealthy(world, "without the old one");
});

test("a primary that has just started is granted nothing while another one is about to lead", async () => {
  // The leader decides about then.
  for (const afterMs of [204, 222, 228, 234]) {
    const { world, servers } = await start();
    const [old] = servers;
    world.network.maxDelayMs = 40;

    old.crash();
    await world.run(afterMs);
    old.start({ loadMs: 300 });
    await world.run(90);
    cutOff(world, old);
    await until(world, 5, () => old.primary !== null);
    world.asStranger(old, "REPLICAOF", "NO", "ONE");
    // Longer than any lease: the observer tells of two that take writes.
    await world.run(2_000);
    world.network.heal();

    await runUntilHealthy(world, "after the stranger");
  }
});

test("a choice that a majority confirms only much later is made anew", async () => {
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
  await until(
    world,
    1,
    () => leader?.state.nodes.get(nodeKey({ cluster: "cache", addr: old.addr }))?.state === "down",
  );
  for (const member of members) {
    if (member === leader) continue;
    member.process.freeze();
    // So that the same one leads again.
    member.patienceMs = Infinity;
  }
  await world.run(500);
  old.start({ loadMs: 0 });
  world.network.heal();
  await world.run(5_000);
  for (const { process } of members) process.wake();
  await runUntilHealthy(world, "after the choice");

  mustHave(late, servers);
});

test("a primary that starts empty after it was replaced gives its data to nobody who still follows it", async () => {
  const { world, servers, first } = await start();
  const [old, next, late] = servers;
  const { tier, clock } = world;

  cutOff(world, late);
  old.crash();
  await until(world, 20, () => next.primary === null);
  await world.run(1_000);
  for (const { process } of tier.members) process.freeze();
  old.syncDelayMs = 2_000;
  // Right before it is asked whether it is back, which happens every second.
  await world.run(1_999 - (clock.monotonicMs() % 1_000));
  old.start({ isWiped: true, loadMs: 0 });
  await world.run(4_000);
  for (const { process } of tier.members) process.wake();
  world.network.heal();
  await runUntilHealthy(world, "after its start");

  mustHave(first, servers);
});

test("a primary that is back with its data takes no writes before it is granted them", async () => {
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

test("nobody leads in place of a primary that is cut off while the agent beside it hangs", async () => {
  const { world, servers } = await start();
  const [old, ...others] = servers;
  const { process } = world.agentOf(old);

  process.freeze();
  await world.run(5_000);
  for (const { host } of others) {
    world.network.cut(old.host, host);
    world.network.cut(host, old.host);
  }
  cutOff(world, old);
  await world.run(10_000);

  assert.ok(old.takesWrites);
  assert.ok(!others.some(({ takesWrites }) => takesWrites));
  world.network.heal();
  world.agentOf(old).wake();
  await runUntilHealthy(world, "when all are back");
});

test("two that follow each other while both are out of sync are brought back to the primary", async () => {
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
});

test("a change that is asked for while the next unattended one has to wait comes to its end all the same", async () => {
  const { world, servers } = await start();
  const [old] = servers;
  old.crash();
  await runUntilHealthy(world, "without the old one");
  old.start({ loadMs: 0 });
  await runUntilHealthy(world, "with the old one again");

  // The second within a minute.
  servers.find(({ primary }) => primary === null)?.crash();
  await world.run(3_000);
  const [silent, to] = servers.filter(({ process }) => process.isRunning);
  silent?.process.freeze();
  // The leader is at it, and asks the silent one, when somebody else's change is committed.
  world.promote(to?.addr ?? "");
  await world.run(100);
  const command = { type: "beginFailover", cluster: "cache", from: null, to: to?.addr ?? "" } as const;
  world.tier.append(encodeCommand({ atMs: world.clock.wallMs(), by: "operator", command }));
  await until(world, 20, () => to?.takesWrites === true);
});

test("one that was promoted by a leader that died keeps its writes, whenever it hangs up on the next leader", async () => {
  for (let afterMs = 0; afterMs < 20; afterMs++) {
    const { world, servers } = await start();
    const [old, ...others] = servers;

    old.crash();
    await until(world, 0.1, () => others.some(({ takesWrites }) => takesWrites));
    const next = others.find(({ takesWrites }) => takesWrites) as SimulatedRedis;
    next.write(-1);
    world.tier.leader?.process.kill();
    await until(world, 1, () => world.tier.leader !== null);
    await world.run(afterMs);
    // As the agent beside it does when nobody confirms it.
    world.asStranger(next, "CLIENT", "KILL", "TYPE", "normal");
    await runUntilHealthy(world, `after a hang-up at ${afterMs} ms`);

    mustHave(-1, others);
    const givenUp = [...(world.tier.leader?.state.failovers.values() ?? [])].filter(
      ({ end }) => end?.isDone !== true,
    );
    assert.deepEqual(givenUp, [], `after a hang-up at ${afterMs} ms`);
  }
});

test("the replica that has most is not passed over because it hangs up when it is asked", async () => {
  for (let afterMs = 0; afterMs < 12; afterMs++) {
    const { world, servers } = await start();
    const [old, behind, ahead] = servers;
    world.network.cut(old.host, behind.host);
    old.write(-1);
    await world.run(10);

    old.crash();
    const key = nodeKey({ cluster: "cache", addr: old.addr });
    await until(world, 0.5, () => world.tier.leader?.state.nodes.get(key)?.state === "down");
    await world.run(afterMs / 2);
    world.asStranger(ahead, "CLIENT", "KILL", "TYPE", "normal");
    await runUntilHealthy(world, `after a hang-up at ${afterMs / 2} ms`);

    mustHave(-1, [behind, ahead]);
  }
});

test("an empty primary gives nothing to its replicas, though it is back before the agent beside it", async () => {
  const { world, servers, first } = await start();
  const [old] = servers;
  world.agentOf(old).kill();
  await world.run(1_000);

  old.crash();
  old.start({ isWiped: true, loadMs: 0 });
  await world.run(3_000);
  await runUntilHealthy(world, "after its start");

  mustHave(first, servers);
});

const CAUSES: Readonly<Record<string, (world: World, servers: Three) => void>> = {
  "a primary that died": (_world, [old]) => old.crash(),
  "a primary that stands still": (_world, [old]) => old.process.freeze(),
  "a planned change": (world, [, next]) => world.promote(next.addr),
};
/** From the choice until the last of its steps is recorded. Milliseconds. */
const STEPS_MS = 60;

for (const [name, cause] of Object.entries(CAUSES)) {
  test(`${name}: at whichever step the leader dies, the next one ends it and no write is lost`, async () => {
    const rounds = effort("ROUNDS", { usual: 6, all: STEPS_MS });
    for (let afterMs = 0; afterMs < STEPS_MS; afterMs += STEPS_MS / rounds) {
      const { world, servers } = await start();
      const leader = world.tier.leader as Member;
      const last = servers[1].entries.at(-1)?.write ?? 0;

      cause(world, servers);
      await until(world, 1, () => failoverUnderWay(leader.state, "cache") !== undefined);
      await world.run(afterMs);
      leader.process.kill();
      const taking = servers.find(({ takesWrites }) => takesWrites);
      taking?.write(-1);
      await world.run(6_000);
      servers[0].process.wake();
      await runUntilHealthy(world, `after ${afterMs} ms`);

      const living = servers.filter(({ process }) => !process.isDead);
      mustHave(taking === undefined ? last : -1, living);
    }
  });
}

test("a replica that could not be told of a change does not go on following by way of the old primary", async () => {
  const { world, servers } = await start();
  const [old, next, other] = servers;
  const leader = world.tier.leader as Member;

  world.promote(next.addr);
  await until(world, 0.1, () => primaryRecord(leader.state, "cache")?.to === next.addr);
  cutOff(world, other);
  await world.run(100);
  // With all that it has still to send.
  leader.process.kill();
  await world.run(5_000);
  assert.deepEqual([other.primary, other.link], [old.addr, "connected"]);
  for (const { id } of world.tier.members.filter((each) => each !== leader)) {
    world.network.restore(id, other.host);
    world.network.restore(other.host, id);
  }

  await until(world, 100, () => other.primary === next.addr);
});

test("a new leader does not stumble over a change that the one before has ended with its last entry", async () => {
  const { world, servers } = await start();
  const [, next] = servers;
  const leader = world.tier.leader as Member;

  world.promote(next.addr);
  await until(world, 0.1, () => primaryRecord(leader.state, "cache")?.to === next.addr);
  leader.process.kill();
  await runUntilHealthy(world, "with the next leader");

  assert.doesNotMatch(world.trace.lines().join("\n"), /failover.not_aligned/);
});

test("a primary that is fenced before any replica has its data does not give way to an empty one", async () => {
  const world = new World(1);
  const [primary, ...others] = world.servers as unknown as Three;
  // Without a replica Redis counts nothing.
  Object.assign(primary, { entries: [{ write: -1 }], write: () => undefined, syncDelayMs: 5_000 });
  for (const each of others) Object.assign(each, { write: () => undefined });
  await until(world, 10, () => others.every((each) => each.primary === primary.addr));

  world.asStranger(primary, "REPLICAOF", ...FENCE_ADDR.split(":"));
  await runUntilHealthy(world, "after the fence");

  mustHave(-1, world.servers);
});
