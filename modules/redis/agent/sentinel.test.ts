import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { NO_PRIMARIES } from "../../../agent/state-store.js";
import { systemClock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startRedis } from "../../../test/support/redis-server.js";
import { agentSentinel } from "./sentinel.js";

test("without coordinators, an agent withholds a primary that its own check finds demoted", async (t) => {
  const server = await startRedis({ config: { requirepass: "secret" } });
  atEnd(t, () => server.stop());
  const primary = { host: "127.0.0.1", port: server.port, isDown: false };
  const clusters = [{ name: "cache", primary, replicas: [], epoch: 0, downAfterMs: 5_000 }];
  let facts: object = { role: "primary" };
  const node = { cluster: "cache", addr: server.addr };
  const core = {
    clock: systemClock,
    logger: silentLogger,
    identity: { id: "a1", networkIdentity: "" },
    state: () => ({ primaries: { ...NO_PRIMARIES, quorum: 2, clusters } }),
    coordinators: { streams: () => [] },
    schedule: { latest: () => [{ node, observation: { facts }, takenAtMs: systemClock.monotonicMs() }] },
  };
  const config = { listen: { host: "127.0.0.1", port: 0 }, username: null, passwordFile: null, tls: null };
  const sentinel = await agentSentinel(core, config).serve();
  atEnd(t, () => sentinel.close());
  const client = new Redis(sentinel.port, "127.0.0.1").on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  const address = () => client.call("SENTINEL", "get-master-addr-by-name", "cache");
  assert.deepEqual(await address(), ["127.0.0.1", String(server.port)]);

  facts = { role: "replica", master_link_status: "up" };

  assert.equal(await address(), null);
});
