/** Each kind of proxy keeps serving while the coordinators are killed, and gets updates again when they return. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startSteadyLoad } from "../support/steady-load.js";
import { waitForRequests, assertNoTraffic, startWebServer } from "../support/web-server.js";

const ROUTES = [
  { name: "agent-haproxy", proxy: SERVED_PROXIES.haproxy, isOnAgent: true },
  { name: "agent-nginx", proxy: SERVED_PROXIES.nginx, isOnAgent: true },
  { name: "agent-envoy", proxy: SERVED_PROXIES["envoy with files"], isOnAgent: true },
  { name: "local-haproxy", proxy: SERVED_PROXIES.haproxy, isOnAgent: false },
  { name: "local-nginx", proxy: SERVED_PROXIES.nginx, isOnAgent: false },
  // Envoy's bootstrap file requests the load balancer named "edge".
  { name: "edge", proxy: SERVED_PROXIES.envoy, isOnAgent: false },
] as const;

type Route = Awaited<ReturnType<typeof prepareRoute>>;

test("no request fails behind HAProxy, nginx or Envoy when the leader is killed, nor when all coordinators are", async (t) => {
  needProgram("haproxy");
  needProgram("nginx");
  needProgram("envoy");
  const routes = await Promise.all(ROUTES.map((route) => prepareRoute(t, route)));
  const tier = await startInstallation(t, routes);
  const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args, "--timeout", "1m");
  const onAll = (step: (route: Route) => Promise<void>) => Promise.all(routes.map(step));
  const loads = routes.map((route) => ({ ...route, load: startSteadyLoad(route.port, { pauseMs: 100 }) }));
  atEnd(t, () => Promise.all(loads.map(({ load }) => load.stop())));

  const leader = await tier.leader();
  await leader.program().kill();
  await onAll(async ({ name, first, second }) => {
    await duckctl("nodes", "drain", name, first.addr, "--yes");
    await duckctl("wait", "balancers", name);
    await assertNoTraffic(first, second);
  });
  await leader.start();

  await Promise.all(tier.members.map((member) => member.program().kill()));
  await onAll(({ second }) => waitForRequests(second, 200));
  await Promise.all(tier.members.map((member) => member.start()));
  await tier.settled();
  await onAll(async ({ name, first, second }) => {
    await assertNoTraffic(first, second);
    await duckctl("nodes", "undrain", name, first.addr);
    await waitForRequests(first, 1);
    await duckctl("wait", "balancers", name);
  });

  for (const { name, proxy, load } of loads) {
    await load.stop();
    assert.deepEqual({ [name]: load.fresh.failures }, { [name]: [] });
    if (proxy.keepsConnections) assert.deepEqual({ [name]: load.kept.failures }, { [name]: [] });
  }
});

/** Each proxy has its own cluster, so that a server's request count shows what that proxy does. */
async function prepareRoute(t: TestContext, { name, proxy, isOnAgent }: (typeof ROUTES)[number]) {
  const [first, second] = [await startWebServer(), await startWebServer()];
  for (const server of [first, second]) atEnd(t, () => server.stop());
  const port = await freePort();
  const file = proxy.file.replaceAll("FOLDER", `FOLDER/${name}`);
  const balancer = proxy.balancer.replace("PORT", String(await freePort()));
  const clusterYaml = `
  ${name}:
    type: http
    nodes: ["${first.addr}", "${second.addr}"]
    health_checks: [{type: http, url: /health, every: 1s, timeout: 5s}]
    balancers: [{name: ${name}, bind: "127.0.0.1:${port}", slow_start: 0s, ${balancer}, ${isOnAgent ? "" : file}}]`;
  const agentYaml = isOnAgent ? [`${name}: {${/type: \w+/.exec(balancer)?.[0] ?? ""}, ${file}}`] : [];
  return { name, proxy, first, second, port, clusterYaml, agentYaml };
}

/** Starts the coordinators, an agent and the proxies, and waits until every proxy is in sync. */
async function startInstallation(t: TestContext, routes: readonly Route[]): Promise<CoordinatorTier> {
  const yaml = `clusters:${routes.map(({ clusterYaml }) => clusterYaml).join("")}`;
  const tier = await startCoordinatorTier(t, { yaml, isStarted: false });
  for (const { name } of routes) await mkdir(join(tier.folder, name));
  await Promise.all(tier.members.map((member) => member.start()));
  const file = join(tier.folder, "agent.yaml");
  const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
  const proxies = routes.flatMap(({ agentYaml }) => agentYaml).join(", ");
  await writeFile(
    file,
    `agent: {id: a1, state_dir: agent, coordinators: ${coordinators}, proxies: {${proxies.replaceAll("FOLDER", tier.folder)}}}\n`,
  );
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  await tier.settled();
  for (const { name, proxy } of routes) {
    await succeed(tier, "wait", "nodes", name, "--timeout", "1m");
    await eventually(`the file of ${name} is written`, async () => {
      const { out } = await tier.duckctl("balancers", "list", name);
      return proxy.file === "" || / (failed|in sync) /.test(out);
    });
    const running = await proxy.start({ ...tier, folder: join(tier.folder, name) });
    atEnd(t, () => running.stop());
  }
  for (const { name } of routes) await succeed(tier, "wait", "balancers", name, "--timeout", "1m");
  return tier;
}
