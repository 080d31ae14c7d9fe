import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
// Version 6.2 drops its detectors when it loses the primary, and needs no delay.
import { Redis } from "ioredis-6.0";

import { systemClock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startRedis } from "../../../test/support/redis-server.js";
import { until } from "../../../test/support/until.js";
import { KnownClusters } from "./known-clusters.js";
import { PortCapacity } from "./port/capacity.js";
import { startSentinel } from "./server.js";

for (const how of ["is killed", "closes its client connections"]) {
  test(`ioredis survives a failover during its search for the primary, when the old one ${how}`, async (t) => {
    const { old, next, client, subscriber, switchOver, gate, delays } = await start(t);

    gate.isOpen = false;
    if (how === "is killed") await old.kill("SIGKILL");
    else await once(connect(old.port, "127.0.0.1").end("CLIENT KILL TYPE normal\r\n").resume(), "close");
    await until(() => gate.waiting.length > 0, "the client queries Sentinel");
    const announced = once(subscriber, "message");
    switchOver();
    await announced;
    await subscriber.ping();
    gate.isOpen = true;
    for (const release of gate.waiting) release();

    await until(() => /ready|end/.test(client.status), "the search ends");
    assert.equal(client.status, "ready");
    assert.equal(client.stream.remotePort, next.port);
    await until(() => delays.length > 0, "the old primary is probed");
    assert.deepEqual(delays, [how === "is killed" ? 6_000 : 2_000]);
  });
}

test("ioredis is notified without delay when its connection to the old primary hangs", async (t) => {
  const { old, next, client, switchOver } = await start(t);

  await old.kill("SIGSTOP");
  switchOver();

  await until(() => client.status === "ready" && client.stream.remotePort === next.port, "the client moves");
});

test("the old primary is probed at the address that clients were given", async (t) => {
  const { switchOver, delays } = await start(t, { configuredHost: "127.0.0.2" });

  switchOver();

  await until(() => delays.length > 0, "the old primary is probed");
  assert.deepEqual(delays, [2_000]);
});

/** The client reaches the Sentinel port through a gate that can hold new connections. Delays never end. */
async function start(t: TestContext, { configuredHost = "127.0.0.1" } = {}) {
  const [old, next] = [await startRedis(), await startRedis()];
  atEnd(t, () => Promise.all([old.stop(), next.stop()]));
  const info = {
    runId: "",
    isPrimary: true,
    source: null,
    isLinkUp: false,
    priority: 100,
    isAnnounced: true,
  };
  const withPrimary = ({ port }: { port: number }) => [
    {
      name: "cache",
      primary: {
        host: configuredHost,
        port,
        isDown: false,
        info: { ...info, announcedAs: { host: "127.0.0.1", port } },
      },
      isPromoted: true as const,
      replicas: [],
      epoch: 0,
      downAfterMs: 1_000,
    },
  ];
  const clusters = new KnownClusters(systemClock, withPrimary(old));
  const delays: number[] = [];
  const sleep = (durationMs: number): Promise<void> =>
    new Promise((resolve) => (durationMs === 0 ? resolve() : delays.push(durationMs)));
  const sentinel = await startSentinel({
    config: { listen: { host: "127.0.0.1", port: 0 }, username: null, passwordFile: null, tls: null },
    clusters,
    tier: () => ({ id: "c1", others: [], quorum: 1, usable: 1 }),
    operations: null,
    capacity: new PortCapacity(1_024, systemClock, silentLogger),
    // A longer probe timeout keeps a loaded machine from mistaking a running server for a silent one.
    clock: {
      ...systemClock,
      sleep,
      deadline: (durationMs, callback) => systemClock.deadline(10 * durationMs, callback),
    },
  });
  atEnd(t, () => sentinel.close());

  const gate = { isOpen: true, waiting: [] as (() => void)[] };
  const front = createServer((socket) => {
    socket.on("error", () => undefined);
    const release = (): void =>
      void socket.pipe(connect(sentinel.port, "127.0.0.1").on("error", () => undefined)).pipe(socket);
    if (gate.isOpen) release();
    else gate.waiting.push(release);
  });
  await once(front.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => void front.close());

  const { port } = front.address() as AddressInfo;
  const client = new Redis({
    name: "cache",
    sentinels: [{ host: "127.0.0.1", port }],
    failoverDetector: true,
  });
  client.on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  await Promise.all([once(client, "failoverSubscribed"), once(client, "ready")]);
  // An application's own subscription is not delayed. It takes the same path as the detector's.
  const subscriber = new Redis(port, "127.0.0.1");
  atEnd(t, () => subscriber.disconnect());
  await subscriber.subscribe("+switch-master");
  return {
    old,
    next,
    client,
    subscriber,
    gate,
    delays,
    switchOver: () => clusters.update(withPrimary(next)),
  };
}
