/** Failovers that wait because of the network or of timing, and end when the operator follows the hint. */
import assert from "node:assert/strict";

import type { FailoverProblem } from "../../../../modules/redis/failover/view.js";
import { stopCoordinators } from "../harmless-faults.js";
import { partition, powerOff, stallRedis } from "../host-faults.js";
import type { SimulatedRedis } from "../redis.js";
import { scenario } from "../scenario.js";
import { assertHasWrite, runUntil, runUntilHealthy, start, vanish } from "../scene.js";
import type { FailoverWorld } from "../world.js";

async function hintOf(world: FailoverWorld, pattern: RegExp): Promise<string> {
  const find = (): FailoverProblem | undefined => world.findings.find(({ message }) => pattern.test(message));
  await runUntil(world, 20, () => find() !== undefined).catch(() =>
    assert.fail(JSON.stringify(world.findings)),
  );
  return find()?.hint ?? "";
}

/** Runs the hint's command, with `choice` for its placeholder. */
async function promoteAsTold(world: FailoverWorld, hint: string, choice?: SimulatedRedis): Promise<void> {
  const [, named, flag] = /duckctl nodes promote \S+ (\S+)( --force)?$/.exec(hint) ?? assert.fail(hint);
  const addr = (named === "ADDR" ? choice?.addr : named) ?? assert.fail(hint);
  world.promote(addr, { force: flag !== undefined });
  await runUntil(
    world,
    100,
    () => world.committedPrimary?.addr === addr && world.committedPrimary.takesWrites,
  );
}

async function assertRecovers(world: FailoverWorld): Promise<void> {
  await runUntilHealthy(world, "after the hint");
  await runUntil(world, 100, () => world.findings.length === 0);
}

const UNFENCED = {
  "has no agent": async (world: FailoverWorld, primary: SimulatedRedis) => {
    world.agentOf(primary).kill();
    await world.run(2_000);
    const heal = partition(world, primary.host);
    const restore = (): void => (heal(), world.agentOf(primary).start());
    return { hint: await hintOf(world, /no agent can fence it/), restore };
  },
  "does not watch its replacement": async (world: FailoverWorld, primary: SimulatedRedis) => {
    const replicas = world.servers.filter((each) => each !== primary);
    for (const replica of replicas) replica.config.set("replica-priority", "0");
    await world.run(3_000);
    const restore = partition(world, primary.host);
    for (const replica of replicas) replica.config.delete("replica-priority");
    return { hint: await hintOf(world, /would not notice a promotion/), restore };
  },
};

for (const [name, cause] of Object.entries(UNFENCED))
  for (const isForced of [false, true])
    scenario(
      `hint: a partitioned primary ${name}, and is ${isForced ? "given up" : "reconnected"}`,
      async () => {
        const { world, servers, first } = await start();
        const [old] = servers;
        const { hint, restore } = await cause(world, old);
        assert.match(hint, new RegExp(`^Restore the connection to ${old.addr} .* power off its host`));

        if (isForced) {
          const powerOn = powerOff(world, old);
          await promoteAsTold(world, hint);
          world.network.heal();
          powerOn();
        } else restore();

        await assertRecovers(world);
        assertHasWrite(first, servers);
      },
    );

scenario("hint: a vanished primary is given up before it is presumed dead", async () => {
  const { world, servers } = await start();
  const revive = vanish(world, servers[0]);

  await promoteAsTold(world, await hintOf(world, /presumed dead at/));

  revive();
  await assertRecovers(world);
});

for (const isRestarted of [true, false])
  scenario(
    `hint: no replica has the last writes, and the primary is ${isRestarted ? "restarted" : "given up"}`,
    async () => {
      const { world, servers } = await start();
      const [old, ...replicas] = servers;
      for (const { host } of replicas) world.network.cut(old.host, host);
      await world.run(4_000);
      old.shutDown();
      old.crash();
      world.network.heal();
      const hint = await hintOf(world, /may lack writes/);
      assert.match(hint, new RegExp(`^Restart ${old.addr}`));

      if (!isRestarted) await promoteAsTold(world, hint, replicas[0]);
      old.start();

      await assertRecovers(world);
    },
  );

scenario(
  "hint: waiting ends the reports of a new leader, and of a primary that is silent or fenced",
  async () => {
    const { world, servers } = await start({ downAfterMs: 20_000 });
    const wake = stallRedis(servers[0]);
    assert.match(await hintOf(world, /cannot confirm that the primary/), /^Wait/);
    world.tier.leader?.process.kill();
    await runUntil(world, 1, () =>
      world.findings.some(({ message }) => message.includes("has not examined")),
    );
    wake();
    await assertRecovers(world);

    const restart = stopCoordinators(world.coordinators);
    world.agentOf(servers[0]).kill();
    world.asStranger(servers[0], "REPLICAOF", "127.0.0.1", "0");
    restart();
    assert.match(await hintOf(world, /is fenced and rejects writes/), /^If this lasts/);
    await assertRecovers(world);

    const restartAgain = stopCoordinators(world.coordinators);
    const primary = world.committedPrimary ?? assert.fail();
    world.agentOf(primary).kill();
    world.asStranger(primary, "REPLICAOF", "10.9.9.9", "6379");
    restartAgain();
    assert.match(await hintOf(world, /accepts no writes/), /^Wait/);
    await assertRecovers(world);
  },
);

scenario(
  "hint: with wait_replicas, a partitioned primary is powered off before the forced promotion",
  async () => {
    const { world, servers } = await start({ waitReplicas: 1 });
    const [old, , lost] = servers;
    const ends = [powerOff(world, lost), partition(world, old.host)];
    const hint = await hintOf(world, /Failover waits for .*confirmed writes/);
    assert.match(hint, /power off its host, and only then run/);

    ends.push(powerOff(world, old));
    await promoteAsTold(world, hint);

    for (const end of ends) end();
    await assertRecovers(world);
  },
);
