/** Containers with labels for Traefik's Docker provider, behind a real Traefik that uses the agent's Consul API. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { atEnd } from "../support/at-end.js";
import { startTraefik } from "../support/consul-clients.js";
import { succeed } from "../support/duckctl.js";
import { recordedContainer, startFakeDocker, withPorts } from "../support/fake-docker.js";
import { freeDnsPort, freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startSourceTier } from "../support/source-tier.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";
import { startWebServer, waitForRequests } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

const ROUTER = {
  "clusterduck.tag_labels": "traefik.",
  "traefik.enable": "True",
  "traefik.docker.network": "proxy",
  "traefik.http.routers.shop.rule": "Host(`web.example.com`)",
};
const LABELS = {
  ...ROUTER,
  "traefik.http.routers.shop.service": "shop@docker",
  "traefik.http.routers.shop.middlewares": "all@docker",
  "traefik.http.middlewares.all.chain.middlewares": "zip, zip@docker",
  "traefik.http.middlewares.zip.compress": "true",
  "traefik.http.services.shop.loadBalancer.server.port": "80",
  "traefik.http.services.shop.loadbalancer.healthcheck.path": "/health",
  "traefik.http.services.shop.loadbalancer.healthcheck.port": "80",
};

test("Traefik reaches running containers, and not the program that has a stopped one's port", async (t) => {
  needProgram("traefik");
  const [one, two] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([one.stop(), two.stop()]));
  const { tier, nodesAre, statusHas } = await startSourceTier(
    t,
    "clusters: {web: {type: http, health_checks: [{type: http, every: 200ms, timeout: 1m}]}}",
  );
  const daemon = await startFakeDocker(t);
  const running = (name: string, { port }: WebServer) =>
    withPorts(recordedContainer("any", name, LABELS), { "22/tcp": 1, "80/tcp": port });
  daemon.set(running("one", one), running("two", two));
  const [port, dns] = [await freePort(), await freeDnsPort()];
  const agent = `agent: {id: a1, http: false, dns: "127.0.0.1:${dns}", consul_api: "127.0.0.1:${port}", sources: [{type: docker, socket: ${daemon.socket}}]}`;
  const stopAgent = startTestAgent(t, tier, agent);
  await nodesAre(`${one.addr} healthy`, `${two.addr} healthy`);
  const traefik = await startTraefik(t, { port, token: "" });
  const reaches = (...servers: readonly WebServer[]) =>
    until(
      async () =>
        isDeepStrictEqual(
          new Set(await traefik.healthy().catch(() => [])),
          new Set(servers.map(({ addr }) => addr)),
        ),
      () => `Traefik reaches ${servers.length} containers:\n${traefik.output()}`,
    );
  await reaches(one, two);

  // The second server keeps passing its health checks.
  daemon.set(running("one", one), recordedContainer("killed-random", "two", LABELS));
  await reaches(one);
  await statusHas(/its container is not running/i);

  await stopAgent();
  await daemon.stop();
  startTestAgent(t, tier, agent);
  await statusHas(/Its last list is kept/);
  await waitForRequests(two, 10);
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${dns}`]);
  assert.deepEqual(
    (await resolver.resolveSrv("web.service.duck")).map((record) => record.port),
    [one.port],
  );

  const implicit = { ...ROUTER, "traefik.http.routers.shop.service": "two" };
  daemon.set(withPorts(recordedContainer("any", "two", implicit), { "80/tcp": two.port }));
  await daemon.start();
  await reaches(two);
});

test("a container replaces the stopped one whose address it gets, also on another agent's host", async (t) => {
  const { tier, nodesAre } = await startSourceTier(t, "clusters: {web: {type: http}}");
  const [first, second] = [await startFakeDocker(t), await startFakeDocker(t)];
  const port = await freePort();
  const running = (name: string) => withPorts(recordedContainer("any", name), { "80/tcp": port });
  const stopped = (name: string) => recordedContainer("killed-random", name);
  const serves = (name: string) =>
    tier.eventually(
      ["nodes", "list", "web", "-o", "json"],
      ({ out }) => out.includes(`"container": "${name}"`) && out.includes('"rotation": "in"'),
    );
  first.set(running("one"));
  second.set();
  for (const [at, { socket }] of [first, second].entries())
    startTestAgent(
      t,
      tier,
      `agent: {id: a${at}, http: false, dns: false, sources: [{type: docker, socket: ${socket}}]}`,
    );
  await serves("one");
  first.set(stopped("one"));
  await nodesAre(`127.0.0.1:${port} down`);

  first.set(stopped("one"), running("two"));
  await serves("two");

  await succeed(tier, "agents", "drain", "a0", "--force");
  first.set(stopped("one"), stopped("two"));
  await nodesAre(`127.0.0.1:${port} down`);
  second.set(running("three"));
  await serves("three");
  await nodesAre(`127.0.0.1:${port} healthy`);
  assert.doesNotMatch((await tier.duckctl("status")).out, /another\s+agent/);
});
