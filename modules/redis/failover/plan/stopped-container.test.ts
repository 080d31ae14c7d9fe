import assert from "node:assert/strict";
import { test } from "node:test";
import { atEnd } from "../../../../test/support/at-end.js";
import { startRedis } from "../../../../test/support/redis-server.js";
import { ScriptedState } from "../../../../test/support/scripted-state.js";
import { until } from "../../../../test/support/until.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import type { Leases } from "../leases/leases.js";
import { ClusterObserver } from "../observer.js";

test("failover ignores the server at a stopped container's address until the container runs", async (t) => {
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  const replica = new ScriptedState("{cache: {type: redis, health_checks: [{type: info}]}}");
  const leases = { agentOf: () => null, withheldSinceMs: () => null } as unknown as Leases;
  const observer = new ClusterObserver({
    cluster: "cache",
    replica,
    leases,
    clock: new VirtualClock(),
    onChange: () => undefined,
  });
  atEnd(t, () => observer.disconnect());
  const observe = async (stop: { isStopped?: true }) => {
    const nodes = [{ cluster: "cache", addr: redis.addr, attributes: {}, ...stop }];
    replica.apply({ type: "declareNodes", agentId: "a1", nodes });
    await observer.refresh();
    const [server] = observer.view(null).servers;
    return server?.status?.role ?? server?.failure?.kind;
  };

  assert.equal(await observe({ isStopped: true }), "unidentified");
  await until(async () => (await observe({})) === "primary", "the server is accepted");
});
