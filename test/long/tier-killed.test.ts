/** Each kind of proxy keeps serving while the coordinators are killed, and gets updates again when they return. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startSteadyLoad } from "../support/steady-load.js";
import { waitForRequests, assertNoTraffic, startWebServer } from "../support/web-server.js";

for (const [kind, proxy] of Object.entries(SERVED_PROXIES)) {
  test(`${kind}: no request is lost when the leader is killed, nor when all coordinators are`, async (t) => {
    const [first, second] = [await startWebServer(), await startWebServer()];
    for (const server of [first, second]) atEnd(t, () => server.stop());
    const port = await freePort();
    const tier = await startCoordinatorTier(t, {
      yaml: `
clusters:
  web:
    type: http
    nodes: ["${first.addr}", "${second.addr}"]
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
    balancers:
      - {name: edge, bind: "127.0.0.1:${port}", slow_start: 0s, ${proxy.balancer.replace("PORT", String(await freePort()))}}
`,
    });
    const duckctl = (...args: readonly string[]): Promise<string> =>
      succeed(tier, ...args, "--timeout", "1m");
    const type = /type: \w+/.exec(proxy.balancer)?.[0] ?? "";
    const proxies = proxy.file === "" ? "{}" : `{edge: {${type}, ${proxy.file}}}`;
    const file = join(tier.folder, "agent.yaml");
    const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
    await writeFile(
      file,
      `agent: {id: a1, state_dir: agent, coordinators: ${coordinators}, proxies: ${proxies.replaceAll("FOLDER", tier.folder)}}\n`,
    );
    const agent = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => agent.kill());
    await tier.settled();
    await duckctl("wait", "nodes", "web");
    await eventually("the proxy's file is written", async () => {
      const { out } = await tier.duckctl("balancers", "list", "edge");
      return proxy.file === "" || / (failed|in sync) /.test(out);
    });
    const running = await proxy.start(tier);
    atEnd(t, () => running.stop());
    await duckctl("wait", "balancers", "edge");
    const load = startSteadyLoad(port);
    atEnd(t, () => load.stop());

    const leader = await tier.leader();
    await leader.program().kill();
    await duckctl("nodes", "drain", "web", first.addr, "--yes");
    await duckctl("wait", "balancers", "edge");
    await assertNoTraffic(first, second);
    await leader.start();

    await Promise.all(tier.members.map((member) => member.program().kill()));
    await waitForRequests(second, 200);
    await Promise.all(tier.members.map((member) => member.start()));
    await tier.settled();
    await assertNoTraffic(first, second);
    await duckctl("nodes", "undrain", "web", first.addr);
    await waitForRequests(first, 1);
    await duckctl("wait", "balancers", "edge");

    await load.stop();
    assert.deepEqual(load.fresh.failures, []);
    if (proxy.keepsConnections) assert.deepEqual(load.kept.failures, []);
  });
}
