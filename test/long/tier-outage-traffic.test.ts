/** Clients of the proxies are not affected when the coordinators die. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startSteadyLoad } from "../support/steady-load.js";
import { until } from "../support/until.js";
import { waitForRequests, assertNoTraffic, startWebServer } from "../support/web-server.js";

const KINDS = ["haproxy", "nginx", "envoy"] as const;

test("no request fails behind HAProxy, nginx or Envoy when the leader dies, and then all coordinators", async (t) => {
  const [first, second] = await Promise.all([startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all([first.stop(), second.stop()]));
  const ports = { haproxy: await freePort(), nginx: await freePort(), envoy: await freePort() };
  // Envoy's bootstrap file requests the load balancer named "edge".
  const nameOf = (kind: (typeof KINDS)[number]): string => (kind === "envoy" ? "edge" : kind);
  const balancers = KINDS.map((kind) => {
    const { balancer, file } = SERVED_PROXIES[kind];
    return `{name: ${nameOf(kind)}, bind: "127.0.0.1:${ports[kind]}", ${[balancer, file].filter((part) => part !== "").join(", ")}}`;
  });
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters:
  web:
    type: http
    nodes: ["${first.addr}", "${second.addr}"]
    health_checks: [{type: http, url: /health, every: 500ms, timeout: 5s}]
    balancers: [${balancers.join(", ")}]`,
  });
  await tier.settled();
  const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
  await duckctl("wait", "nodes", "web", "--timeout", "1m");
  const files = ["haproxy.cfg", "nginx.conf"].map((name) => join(tier.folder, name));
  await until(() => files.every((file) => existsSync(file)), "the proxies' files");
  for (const kind of KINDS) {
    const proxy = await SERVED_PROXIES[kind].start(tier);
    atEnd(t, () => proxy.stop());
    await duckctl("wait", "balancers", nameOf(kind), "--timeout", "1m");
  }
  const loads = KINDS.map((kind) => ({ kind, load: startSteadyLoad(ports[kind]) }));
  atEnd(t, () => Promise.all(loads.map(({ load }) => load.stop())));
  const drainAndReturn = async (): Promise<void> => {
    await duckctl("nodes", "drain", "web", first.addr, "--yes", "--timeout", "1m");
    await duckctl("wait", "balancers", "--timeout", "1m");
    await assertNoTraffic(first, second);
    await duckctl("nodes", "undrain", "web", first.addr, "--timeout", "1m");
    await duckctl("wait", "balancers", "--timeout", "1m");
    await waitForRequests(first, 1);
  };

  const leader = await tier.leader();
  await leader.program().kill();
  await drainAndReturn();
  await leader.start();
  for (const member of tier.members) await member.program().kill();
  await waitForRequests(second, 300);
  await Promise.all(tier.members.map((member) => member.start()));
  await tier.settled();
  await drainAndReturn();

  for (const { kind, load } of loads) {
    await load.stop();
    t.diagnostic(
      `${kind}: ${load.fresh.requests} requests on fresh connections, ${load.kept.requests} on kept ones: ${load.kept.failures.length} failed`,
    );
    assert.deepEqual(load.fresh.failures, [], kind);
    // A reload of nginx closes idle connections.
    if (SERVED_PROXIES[kind].keepsConnections) assert.deepEqual(load.kept.failures, [], kind);
  }
});
