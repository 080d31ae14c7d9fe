/** The same cluster configuration works behind each kind of proxy, and no request is lost during changes. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { effort, isAll, quickIf } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startSteadyLoad } from "../support/steady-load.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { waitForRequests, assertNoTraffic, startWebServer } from "../support/web-server.js";

const CHANGES = effort("ROUNDS", { usual: 2, all: 20 });
/** Clients that never pause find shorter gaps in the service, but take a whole core. */
const PAUSE_MS = isAll ? 0 : 50;

for (const [kind, proxy] of Object.entries(SERVED_PROXIES)) {
  quickIf(kind === "haproxy")(
    `${kind}: a drain, a weight, ${CHANGES} node changes and a restart lose no request, and a killed server only those in flight`,
    async (t) => {
      needProgram(proxy.program);
      const servers = await Promise.all([startWebServer(), startWebServer(), startWebServer()]);
      const [first, second, third] = servers;
      const started = [...servers];
      atEnd(t, () => Promise.all(started.map((server) => server.stop())));
      const port = await freePort();
      const tier = await startTier(t, { proxy, port, nodes: [first.addr, second.addr] });
      const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
      const load = startSteadyLoad(port, { pauseMs: PAUSE_MS });
      atEnd(t, () => load.stop());

      await duckctl("nodes", "drain", "web", first.addr, "--yes");
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");
      await assertNoTraffic(first, second);
      await duckctl("nodes", "undrain", "web", first.addr);
      await waitForRequests(first, 1);

      await duckctl("nodes", "add", "web", third.addr, "weight=10");
      await waitForRequests(third, 1);
      const before = [first, second, third].map((server) => server.requests());
      await waitForRequests(third, 300);
      const [one = 0, two = 0, ten = 0] = [first, second, third].map(
        (server, at) => server.requests() - (before[at] ?? 0),
      );
      // Keep-alive connections from before a reload stay on nginx's old worker, which has only the first two servers.
      assert.ok(ten > 2 * Math.max(one, two), `weights 1, 1 and 10 gave ${one}, ${two} and ${ten} requests`);
      await duckctl("nodes", "remove", "web", third.addr, "--yes");
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");

      for (let change = 0; change < CHANGES; change++) {
        await duckctl("nodes", "add", "web", third.addr);
        await duckctl("wait", "nodes", "web", third.addr, "--timeout", "1m");
        await duckctl("nodes", "remove", "web", third.addr, "--yes");
      }
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");
      await tier.restart();
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");

      assert.deepEqual(load.fresh.failures, []);
      if (proxy.keepsConnections) assert.deepEqual(load.kept.failures, []);
      const lostBefore = load.fresh.failures.length + load.kept.failures.length;

      await first.stop();
      await duckctl("wait", "nodes", "web", first.addr, "--for", "out", "--timeout", "1m");
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");
      // Only requests in flight when the server died may fail, and each client has one request in flight.
      const lost = load.fresh.failures.length + load.kept.failures.length - lostBefore;
      assert.ok(lost <= 8, `${lost} requests failed when a server died`);
      const back = await startWebServer(first.port);
      started.push(back);
      await waitForRequests(back, 1);

      await load.stop();
      t.diagnostic(
        `${load.fresh.requests} requests on fresh connections, ${load.kept.requests} on kept ones: ${load.kept.failures.length} failed`,
      );
    },
  );
}

async function startTier(
  t: TestContext,
  {
    proxy,
    port,
    nodes,
  }: {
    readonly proxy: (typeof SERVED_PROXIES)[keyof typeof SERVED_PROXIES];
    readonly port: number;
    readonly nodes: readonly string[];
  },
): Promise<TestTier> {
  const host = `${proxy.balancer}, ${proxy.file}`.replace("PORT", String(await freePort()));
  const tier = await startTestTier({
    withAgent: true,
    yaml: `
clusters:
  web:
    type: http
    nodes: ${JSON.stringify(nodes)}
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
    balancers:
      - {name: edge, bind: "127.0.0.1:${port}", slow_start: 0s, ${host}}
`,
  });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "web", "--timeout", "1m");
  // Wait until the proxy's file is written. That delivery may fail, because the proxy is not running yet.
  await tier.eventually(
    ["balancers", "list", "edge"],
    ({ out }) => proxy.file === "" || / (failed|in sync) /.test(out),
  );
  const running = await proxy.start(tier);
  atEnd(t, () => running.stop());
  await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
  return tier;
}
