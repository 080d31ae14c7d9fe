import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { atEnd } from "../../test/support/at-end.js";
import { startRedis } from "../../test/support/redis-server.js";
import type { SwitchoverRequests } from "../stream/switchover-requests.js";
import { prepareStop } from "./prepare-stop.js";

type Coordinator = Pick<SwitchoverRequests, "isSupported" | "request">;
const old: Coordinator = { isSupported: false, request: () => assert.fail("it would never respond") };
const hung: Coordinator = { isSupported: true, request: () => undefined };
const follower: Coordinator = {
  isSupported: true,
  request: (_node, respond) => respond({ outcome: "unavailable" }),
};

test("only a leader's confirmation and a changed role let a primary stop", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => client.disconnect());
  const nodes = [
    { node: { cluster: "cache", addr: server.addr }, epoch: 1, clusterType: "redis", checks: [] },
  ] as const;
  const stop = (timeout: string, ...coordinators: readonly Coordinator[]) =>
    prepareStop(new URLSearchParams({ timeout }), {
      nodes,
      coordinators: () => coordinators,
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
