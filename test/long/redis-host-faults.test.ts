/** Faults of hosts, networks and clusterduck itself: a healthy primary keeps serving, and a failed one is replaced safely. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { succeed } from "../support/duckctl.js";
import { manageHosts } from "../support/managed-hosts.js";
import type { ManagedHostsOptions } from "../support/managed-hosts.js";
import { namespacesProblem } from "../support/netns.js";
import { followHint } from "../support/follow-hint.js";
import { startRedisHosts } from "../support/redis-hosts.js";
import type { RedisHost } from "../support/redis-hosts.js";
import { until } from "../support/until.js";

/** Longer than the default lease. No event signals that something has not happened, so these tests wait. */
const PAST_LEASE_MS = 6_500;
const PRESUMING = { down_after: "3s", presume_dead_after: "5s" };
const PAST_PRESUMPTION_MS = 11_000;

/** Installations start in turn, because many starting programs would starve the running ones. */
let starting: Promise<unknown> = Promise.resolve();

const skip = (await namespacesProblem()) ?? false;

describe("Redis on three hosts", { concurrency: 4, skip }, () => {
  test("with a replica down, pausing, restarting and stopping clusterduck refuses no write", async (t) => {
    const { primary, second, third, untilPromotable } = await start(t);
    const assertUnharmed = await watchWrites(primary);
    await third.stop("SIGKILL", "redis");
    await untilPromotable(primary, [second]);

    await primary.pause(PAST_LEASE_MS, "agent");
    await assertUnharmed("the agent was paused", 2_000);
    await primary.restart("agent");
    await assertUnharmed("the agent was restarted", PAST_LEASE_MS);
    await second.pause(PAST_LEASE_MS, "coordinator");
    await assertUnharmed("the coordinator was paused", 2_000);
    await second.stop("SIGTERM", "coordinator");
    await assertUnharmed("the coordinator was stopped", PAST_LEASE_MS);
    await primary.restart("agent");
    await assertUnharmed("the agent was restarted without a coordinator", PAST_LEASE_MS);
    await primary.stop("SIGTERM", "agent");
    second.start("coordinator");
    await assertUnharmed("the coordinator was started without the agent", PAST_LEASE_MS);

    assert.ok(await second.replicatesFrom(primary));
  });

  test("a stall or network gap of 3 s refuses no write, with or without a coordinator", async (t) => {
    const { primary, second, third } = await start(t);
    const assertUnharmed = await watchWrites(primary);

    await primary.pause(3_000, "redis");
    await assertUnharmed("the primary stalled", 3_000);
    await primary.pause(3_000, "redis", "agent");
    await assertUnharmed("the primary's host stalled", 3_000);
    await primary.partitionFor(3_000);
    await assertUnharmed("the primary's host had no network", 5_000);
    await second.stop("SIGKILL", "coordinator");
    await assertUnharmed("the coordinator was killed", PAST_LEASE_MS);
    await third.pause(3_000, "redis");
    await assertUnharmed("a replica stalled", 3_000);

    for (const replica of [second, third]) assert.ok(await replica.replicatesFrom(primary));
  });

  test("a primary that was resumed twice without a coordinator is replaced, although all agents restart", async (t) => {
    const { primary, second, third, newPrimary } = await start(t, { policy: { down_after: "3s" } });
    await second.stop("SIGKILL", "coordinator");
    for (const key of ["first", "second"]) {
      third.signal("SIGSTOP", "redis");
      await until(async () => !(await primary.isWritable()), "the primary is fenced");
      third.signal("SIGCONT", "redis");
      await until(() => primary.isWritable(), "the primary is resumed", 90_000);
      await primary.call("SET", key, "written without a coordinator");
      for (const replica of [second, third])
        await until(async () => (await replica.call("EXISTS", key)) === 1, `${replica.name} has ${key}`);
      // Unless the agent has seen all replicas connected, it waits a minute before the next attempt.
      await delay(2_000);
    }

    await primary.stop("SIGKILL", "redis");
    for (const host of [primary, second, third]) await host.restart("agent");
    second.start("coordinator");

    await newPrimary([second, third], 102);
  });

  test("a broken link between the primary and the leader refuses no write, and failover still works", async (t) => {
    const lab = await start(t, { coordinatorsOn: [0, 1, 2] });
    const { primary, second, third } = lab;
    await lab.moveLeaderTo(second);
    const assertUnharmed = await watchWrites(primary);

    await lab.cutLink(primary, second);
    await assertUnharmed("the link was cut", 2 * PAST_LEASE_MS);
    assert.ok(await second.replicatesFrom(primary));
    await lab.sees(["status", "-o", "json"], new RegExp(`"leaderId": "${third.name}"`));
    await primary.stop("SIGKILL", "redis");

    await lab.newPrimary([third]);
  });

  test("a replica with priority 0 that alone has a confirmed write passes it on when the primary's host is lost", async (t) => {
    const lab = await start(t);
    const { primary, second, third } = lab;
    await third.call("CONFIG", "SET", "replica-priority", "0");
    await lab.untilPromotable(primary, [second]);
    await lab.cutLink(primary, second);
    const client = primary.connect();
    await client.set("1", "confirmed");
    assert.equal(await client.wait(1, 0), 1);

    await primary.powerOff();
    await lab.newPrimary([second]);

    assert.equal(await second.call("GET", "1"), "confirmed");
    await until(() => third.replicatesFrom(second), "the interim primary is a replica again");
  });

  test("a primary that was stopped before its agent started is replaced after down_after", async (t) => {
    const { primary, newPrimary } = await start(t, { policy: { busy_timeout: "10m" } });
    await primary.stop("SIGKILL", "agent");
    primary.signal("SIGSTOP", "redis");

    primary.start("agent");

    await newPrimary();
  });

  test("a primary that stalls during a partition acknowledges no write that is sent after its replacement", async (t) => {
    const { primary, partition, heal, newPrimary } = await start(t, { policy: { down_after: "3s" } });
    const clients = Array.from({ length: 10 }, () => primary.connect());
    await Promise.all(clients.map((client) => client.ping()));

    await partition(primary);
    primary.signal("SIGSTOP", "redis");
    const next = await newPrimary();
    const writes = Promise.allSettled(clients.map((client) => client.incr("late")));
    primary.signal("SIGCONT", "redis");

    assert.deepEqual(
      (await writes).filter(({ status }) => status === "fulfilled"),
      [],
    );
    await heal();
    await until(() => primary.replicatesFrom(next), "the former primary is a replica");
  });

  test("a primary whose firewall resets all connections is fenced before it is replaced", async (t) => {
    const { primary, second, third, moveLeaderTo, resetConnections, newPrimary } = await start(t, {
      coordinatorsOn: [0, 1, 2],
      policy: { ...PRESUMING, presume_dead_after: "10m" },
    });
    await moveLeaderTo(second);
    await delay(2_000);

    await resetConnections(primary);
    await until(async () => {
      const isReplaced = (await second.isWritable()) || (await third.isWritable());
      const isWritable = await primary.isWritable();
      assert.ok(!(isReplaced && isWritable), "two servers accept writes");
      return !isWritable;
    }, "the primary is fenced");
    const next = await newPrimary();

    assert.equal(await primary.isWritable(), false);
    await until(() => (next === second ? third : second).replicatesFrom(next), "the replica is attached");
  });

  test("a primary that closes its connections and vanishes with its agent is replaced after down_after", async (t) => {
    const { primary, second, newPrimary } = await start(t, { policy: { presume_dead_after: "10m" } });
    const vanishedMs = performance.now();

    // The kernel closes a killed server's connection only if it has no unread command. Otherwise it resets it.
    second.signal("SIGSTOP", "coordinator");
    await primary.call("PING");
    await vanish(primary);
    second.signal("SIGCONT", "coordinator");
    await newPrimary();

    assert.ok(performance.now() - vanishedMs >= 4_000);
  });

  test("a primary that is killed with its agent before it has read a command is replaced", async (t) => {
    const { primary, newPrimary } = await start(t);

    primary.signal("SIGSTOP", "redis");
    await delay(1_500);
    await vanish(primary);

    await newPrimary();
  });

  test("min-replicas-to-write lets a partitioned primary be replaced without any agent", async (t) => {
    const { hosts, primary, second, third, partition, sees } = await start(t, {
      policy: { down_after: "2s" },
    });
    await primary.call("CONFIG", "SET", "min-replicas-max-lag", "2");
    await primary.call("CONFIG", "SET", "min-replicas-to-write", "1");
    for (const host of [second, third, primary]) await host.stop("SIGKILL", "agent");
    await sees(["failovers", "check", "cache"], /until min-replicas-to-write has stopped its writes/);

    await partition(primary);

    await until(
      async () => (await second.isWritable()) || (await third.isWritable()),
      "a replica is promoted",
    );
    assert.equal(await primary.isWritable(), false);
    await untilAllHave(hosts, 100);
  });

  test("with presume_dead_after off, a primary that vanishes with its agent needs an operator", async (t) => {
    const lab = await start(t, { policy: { ...PRESUMING, presume_dead_after: "off" } });

    await vanish(lab.primary);
    // Longer than the default of presume_dead_after.
    await delay(15_000);

    await assertNeedsOperator(lab);
  });

  test("a primary whose agent died before its connections were reset needs an operator", async (t) => {
    const lab = await start(t, { policy: PRESUMING });
    // A replica with an agent would take over in time.
    for (const host of [lab.second, lab.third, lab.primary]) await host.stop("SIGKILL", "agent");
    await delay(PAST_LEASE_MS);

    await lab.resetConnections(lab.primary);
    await fill(lab.primary, 100);
    await delay(PAST_PRESUMPTION_MS);

    assert.ok(await lab.primary.isWritable());
    await assertNeedsOperator(lab);
  });

  test("another application's Redis at the primary's address is neither trusted nor changed", async (t) => {
    const { primary: reused, second, third, newPrimary } = await start(t, { policy: PRESUMING });
    await vanish(reused);
    // A replica connects to its primary's address by itself until it is detached.
    await untilDetached([second, third], reused);

    await reused.powerOn();
    reused.deleteSnapshot();
    await reused.startRedis();
    await fill(reused, 5_000);
    const next = await newPrimary();
    await until(() => (next === second ? third : second).replicatesFrom(next), "the replica is attached");
    await delay(3_000);

    assert.deepEqual(await Promise.all([reused, second, third].map(keysOf)), [5_000, 100, 100]);
    assert.doesNotMatch(
      String(await reused.call("INFO", "commandstats")),
      /cmdstat_(replicaof|slaveof|p?sync|config\|(set|rewrite)|client\|(kill|pause))/,
    );
  });

  test("a primary that loses power with the only coordinator does not spread its old snapshot", async (t) => {
    const { hosts, primary, second, third, newPrimary } = await start(t, { coordinatorsOn: [0] });
    await primary.call("SAVE");
    await fill(primary, 1_000);
    await untilAllHave(hosts, 1_000);

    await primary.powerOff();
    await untilDetached([second, third], primary);
    await primary.powerOn();
    await primary.startRedis();
    await delay(3_000);
    assert.deepEqual(await Promise.all(hosts.map(keysOf)), [100, 1_000, 1_000]);
    primary.start("coordinator", "agent");

    await newPrimary([second, third], 1_000);
    await untilAllHave(hosts, 1_000);
  });

  test("two primaries that exit in a row are replaced without a cooldown, also if the agent stops too", async (t) => {
    // With these settings only the proof of an exit can start a failover.
    const policy = { down_after: "10m", busy_timeout: "10m", presume_dead_after: "off" };
    const { primary, second, third, newPrimary, untilPromotable, duckctl } = await start(t, { policy });

    await primary.stop("SIGTERM", "agent", "redis");
    await primary.powerOff();
    const next = await newPrimary();
    const last = next === second ? third : second;
    await untilPromotable(next, [last]);
    await next.stop("SIGKILL", "redis");

    await until(async () => {
      assert.doesNotMatch((await duckctl("status")).out, /cooldown/i);
      return last.isWritable();
    }, "the last server is promoted");
    assert.equal(await keysOf(last), 100);
  });

  test("a replica that stops together with its agent is down before its address can be reused, also if the agent is starved", async (t) => {
    const { second, third, duckctl, sees } = await start(t, { coordinatorsOn: [0] });

    for (const replica of [second, third]) {
      await sees(["explain", "cache", replica.addr], new RegExp(`agent ${replica.name}: info passed`));
      await (replica === second ? replica.stop("SIGTERM", "agent", "redis") : stopStarved(replica));
      await replica.powerOff();

      // A coordinator cannot see a refused connection now, and needs several timeouts for its verdict.
      await until(async () => {
        const { out } = await duckctl("nodes", "list");
        assert.doesNotMatch(out, new RegExp(`${replica.addr} +down .*time`, "i"));
        return new RegExp(`${replica.addr} +down .*(refused|exited)`, "i").test(out);
      }, "its agent has reported the exit");
    }
  });

  test("after a change from auto to manual, only an operator replaces a primary that has exited", async (t) => {
    const lab = await start(t);
    const { primary, second, third } = lab;
    const assertUnharmed = await watchWrites(primary);
    const file = join(lab.folder, "manual.yaml");
    await writeFile(file, JSON.stringify({ clusters: { cache: { ...lab.cache, failover: "manual" } } }));
    await succeed(lab, "config", "apply", file, "--yes");
    await assertUnharmed("automatic failover was turned off", PAST_LEASE_MS);

    await primary.stop("SIGKILL", "redis");
    await lab.sees(["nodes", "list"], new RegExp(`${primary.addr} +down `));
    for (const replica of [second, third]) assert.equal(await replica.isWritable(), false);
    await succeed(lab, "nodes", "promote", "cache", third.addr, "--timeout", "1m");

    assert.ok(await third.isWritable());
  });
});

/** A primary with 100 keys. By default the only coordinator is on the second host. */
async function start(t: TestContext, options: ManagedHostsOptions = {}) {
  const network = await startRedisHosts(t);
  const [primary, second, third] = network.hosts;
  await fill(primary, 100);
  await untilAllHave(network.hosts, 100);
  const started = starting.then(() => manageHosts(t, network, { coordinatorsOn: [1], ...options }));
  starting = started.catch(() => undefined);
  const managed = await started;
  const newPrimary = async (candidates = [second, third], keys = 100): Promise<RedisHost> => {
    const next = await until(async () => {
      for (const host of candidates) if (await host.isWritable()) return host;
      return null;
    }, "a replica is promoted").catch(async (cause: unknown) => {
      throw new Error((await managed.duckctl("status")).out, { cause });
    });
    assert.equal(await keysOf(next), keys);
    return next;
  };
  return { ...network, ...managed, primary, second, third, newPrimary };
}

/** Writes on one connection. The returned function waits, and fails if a write was refused or the connection closed. */
async function watchWrites(host: RedisHost): Promise<(fault: string, waitMs: number) => Promise<void>> {
  const client = host.connect();
  await client.ping();
  const failure = (async () => {
    for (;;) await Promise.all([client.incr("1"), delay(20)]);
  })().catch(String);
  return async (fault, waitMs) => {
    const error = await Promise.race([failure, delay(waitMs, "")]);
    assert.equal(error, "", `After ${fault}: ${error}`);
    await client.incr("1");
  };
}

/** Stops Redis and an agent that gets a millisecond or two of CPU at a time. */
async function stopStarved(host: RedisHost): Promise<void> {
  host.signal("SIGSTOP", "agent");
  const stopped = host.stop("SIGTERM", "agent", "redis");
  for (let slices = 0; slices < 3; slices++) {
    await host.pause(400, "agent");
    // A timer of this process could be late.
    for (const endMs = performance.now() + 2; performance.now() < endMs;);
  }
  await stopped;
}

/** As when a pod is killed: the connections close, the agent reports nothing, and the address disappears. */
async function vanish(host: RedisHost): Promise<void> {
  await host.stop("SIGKILL", "agent", "redis");
  await host.powerOff();
}

async function assertNeedsOperator(lab: Awaited<ReturnType<typeof start>>): Promise<void> {
  for (const replica of [lab.second, lab.third]) assert.equal(await replica.isWritable(), false);
  const duckctl = (...args: readonly string[]) => lab.duckctl(...args, "--timeout", "1m");
  const { hint } = await followHint({ duckctl }, /may still accept writes/);
  assert.match(hint, /^Restore the connection.* Or give up the writes.*--force$/);
  await lab.newPrimary([lab.second, lab.third]);
}

async function untilDetached(replicas: readonly RedisHost[], { ip }: RedisHost): Promise<void> {
  for (const host of replicas)
    await until(async () => (await host.info("master_host")) !== ip, `${host.name} is detached`);
}

async function untilAllHave(hosts: readonly RedisHost[], keys: number): Promise<void> {
  for (const host of hosts)
    await until(async () => (await keysOf(host)) === keys, `${host.name} has ${keys} keys`);
}

function fill(host: RedisHost, keys: number): Promise<unknown> {
  return host.call("EVAL", `for key = 1, ${keys} do redis.call('set', key, key) end`, "0");
}

/** Reads INFO, because a fenced server may reject DBSIZE. */
async function keysOf(host: RedisHost): Promise<number> {
  return Number(/keys=(\d+)/.exec(await host.info("db0"))?.[1] ?? 0);
}
