import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { systemClock } from "../../../common/async/clock.js";
import type { SwitchoverResponse } from "../../../common/model/redis/switchover.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startRedis } from "../../../test/support/redis-server.js";
import type { RedisServer } from "../../../test/support/redis-server.js";
import { until } from "../../../test/support/until.js";
import type { SwitchoverRequests } from "./switchover-requests.js";
import { prepareStop } from "./prepare-stop.js";

type Coordinator = Pick<SwitchoverRequests, "isSupported" | "request">;
const old: Coordinator = { isSupported: false, request: () => assert.fail("it would never respond") };
const hung: Coordinator = { isSupported: true, request: () => undefined };
const follower: Coordinator = {
  isSupported: true,
  request: (_node, respond) => respond({ outcome: "unavailable" }),
};

function answering(response: SwitchoverResponse): Coordinator {
  return { isSupported: true, request: (_node, respond) => respond(response) };
}

async function attachReplica(t: TestContext, primary: RedisServer): Promise<RedisServer> {
  const replica = await startRedis({ config: { replicaof: `127.0.0.1 ${primary.port}` } });
  atEnd(t, () => replica.stop());
  const client = new Redis(primary.port, "127.0.0.1");
  await until(async () => (await client.info()).includes("connected_slaves:1"), "the replica connects");
  client.disconnect();
  return replica;
}

/** @param speed How fast the durations pass that are measured. Timers, such as the timeout, run in real time. */
function stopOf(
  t: TestContext,
  { addr }: RedisServer,
  parameters: Record<string, string>,
  coordinators: readonly (Coordinator | null)[],
  speed = 20,
): Promise<string> {
  return prepareStop(new URLSearchParams(parameters), {
    nodes: [{ node: { cluster: "cache", addr }, epoch: 1, clusterType: "redis", checks: [] }],
    coordinators: () => coordinators,
    hasLeader: () => false,
    memberCount: () => 3,
    clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() * speed },
    signal: t.signal,
  });
}

test("a primary does not wait for a leader once its replicas have gone", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const replica = await attachReplica(t, server);

  const stopping = stopOf(t, server, { timeout: "1m" }, [hung, follower, follower]);

  await Promise.all([
    assert.rejects(stopping, { code: "CONFLICT", message: /has no replica/ }),
    replica.stop(),
  ]);
});

test("a primary waits for an election, but for coordinators that are down only with --timeout", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  await attachReplica(t, server);

  await assert.rejects(stopOf(t, server, {}, [follower, null, null]), /reaches 1 of 3 coordinators/);
  await assert.rejects(stopOf(t, server, { timeout: "600ms" }, [follower, null, null]), {
    code: "TIMED_OUT",
  });

  // The last two addresses are those of removed coordinators.
  const electing = [follower, follower, null, null, null];
  const stopping = stopOf(t, server, {}, electing);
  await delay(600);
  electing[0] = answering({ outcome: "refused", message: "the new leader has responded", hint: "" });
  await assert.rejects(stopping, /the new leader has responded/);
});

test("a server that was demoted before the quorum went does not wait for a confirmation", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  await attachReplica(t, server);
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => client.disconnect());
  const coordinators: (Coordinator | null)[] = [follower, follower, null];
  coordinators[0] = {
    isSupported: true,
    request: () => {
      coordinators[0] = hung;
      void client.replicaof("127.0.0.1", 1).then(() => (coordinators[0] = null));
    },
  };

  assert.match(await stopOf(t, server, {}, coordinators, 0), /accepts no writes, and can be stopped/);
});

for (const [kind, config] of [
  ["is new and not attached yet", {}],
  ["rejects the agent's login", { requirepass: "another" }],
] as const)
  test(`a server that ${kind} needs no switchover, unless the leader says so`, async (t) => {
    const server = await startRedis({ config });
    atEnd(t, () => server.stop());
    const pid = String(server.pid);
    const notPrimary = answering({ outcome: "done", primary: "10.0.0.2:6379" });
    const refusing = answering({ outcome: "refused", message: "it has no replica", hint: "" });

    assert.match(await stopOf(t, server, { pid }, [notPrimary], 0), /is not the primary of cache/);
    await assert.rejects(stopOf(t, server, { pid: "1" }, [notPrimary]), { code: "NOT_FOUND" });
    await assert.rejects(stopOf(t, server, { pid, timeout: "500ms" }, [refusing]), { code: "CONFLICT" });
  });

test("only a leader's confirmation and a changed role let a primary stop", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => client.disconnect());
  await attachReplica(t, server);
  const nodes = [
    { node: { cluster: "cache", addr: server.addr }, epoch: 1, clusterType: "redis", checks: [] },
  ] as const;
  const stop = (timeout: string, ...coordinators: readonly Coordinator[]) =>
    prepareStop(new URLSearchParams({ timeout }), {
      nodes,
      coordinators: () => coordinators,
      hasLeader: () => true,
      memberCount: () => 0,
      clock: systemClock,
      signal: t.signal,
    });
  const leader = (work: () => Promise<unknown>, primary = ""): Coordinator => ({
    isSupported: true,
    request: (_node, respond) =>
      void work().then(
        () => respond({ outcome: "done", primary }),
        () => undefined,
      ),
  });

  await assert.rejects(stop("1m", old, old), { code: "VERSION_UNSUPPORTED" });
  await assert.rejects(stop("200ms", old, follower), /leader may be too old/);
  await assert.rejects(stop("200ms", hung, follower), /have no leader/);
  await assert.rejects(
    stop(
      "1m",
      leader(() => client.ping()),
    ),
    /reports the primary role/,
  );
  assert.match(
    await stop(
      "1m",
      hung,
      old,
      follower,
      leader(() => client.replicaof("127.0.0.1", 0)),
    ),
    /is not the primary of cache, and can be stopped/,
  );

  // A slow agent fences the demoted server, which then does not know its successor.
  await client.replicaof("NO", "ONE");
  const fencing = leader(() => client.replicaof("127.0.0.1", 0), "10.0.0.2:6379");
  assert.match(await stop("1m", fencing), /^10\.0\.0\.2:6379 is now the primary of cache/);

  // The leader may know this server under another address, or have an outdated record.
  await client.replicaof("NO", "ONE");
  const demoting = leader(() => client.replicaof("127.0.0.1", 1), "10.0.0.2:6379");
  assert.match(await stop("1m", demoting), /^127\.0\.0\.1:1 is now the primary of cache/);
  await client.replicaof("NO", "ONE");
  const killing = leader(() => server.stop(), "10.0.0.2:6379");
  client.disconnect();
  assert.match(await stop("1m", killing), /is not the primary of cache, and can be stopped/);
});
