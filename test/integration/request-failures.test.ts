/** Real proxies count the requests of a server that passes its check but fails everything else. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startEnvoy } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

/** Each has a cluster and a load balancer of its own. */
const SETUPS = [
  { name: "haproxy", type: "haproxy", phase: "ejected" },
  { name: "haproxy-hash", type: "haproxy", phase: "reported", settings: { algorithm: "uri" } },
  {
    name: "haproxy-stick",
    type: "haproxy",
    phase: "reported",
    settings: { options: ["stick-table type string size 1k", "stick on path"] },
  },
  { name: "envoy", type: "envoy", phase: "ejected" },
  { name: "envoy-hash", type: "envoy", phase: "reported", settings: { algorithm: "uri" } },
  { name: "envoy-file", type: "envoy", phase: "ejected" },
] as const;
const PATHS = 30;

type Explanation = {
  readonly node: {
    readonly active: boolean;
    readonly requestFailures?: {
      readonly phase: string;
      readonly failed: number;
      readonly peerFailed: number;
    };
  };
};

longTest(
  "a server that fails its requests is ejected, or only reported if clients are pinned to it",
  async (t) => {
    const good = await startWebServer();
    atEnd(t, () => good.stop());
    const bad = await startBreakableServer(t);
    const { tier, ports } = await startProxies(t, [good.addr, bad.addr]);
    let round = 0;
    const timer = setInterval(() => {
      round++;
      for (const port of ports)
        void fetch(`http://127.0.0.1:${port}/${round % PATHS}`)
          .then((response) => response.text())
          .catch(() => undefined);
    }, 50);
    atEnd(t, () => clearInterval(timer));
    await until(() => round > 2 * PATHS, "every path is pinned");

    bad.break();

    for (const { name, phase } of SETUPS) {
      await tier.eventually(["explain", name, bad.addr], ({ out }) =>
        /Client requests: \d+ of \d+ requests failed/.test(out),
      );
      const { node } = JSON.parse(
        await succeed(tier, "explain", name, bad.addr, "-o", "json"),
      ) as Explanation;
      const found = [node.requestFailures?.phase, node.requestFailures?.peerFailed, node.active];
      assert.deepEqual(found, [phase, 0, phase === "reported"], name);
    }
    const { out } = await tier.duckctl("status");
    assert.match(out, /passes its checks, but/);
    assert.match(out, /Ejected from rotation/);
    assert.match(out, /sticky or hashed/);
    const ejected = /^.*All 2 nodes.* are healthy, but 1 is ejected for failing requests/;
    assert.match(out, ejected);
    assert.match(await succeed(tier, "explain", "haproxy"), ejected);

    await succeed(tier, "nodes", "enable", "haproxy", bad.addr);

    assert.match(
      await succeed(tier, "explain", "haproxy", bad.addr),
      /Request failure history\n[^]*Z: ejection ended.*\n.*Z: ejected for up to 30 s: \d+ of \d+ requests failed/,
    );
    assert.doesNotMatch(await succeed(tier, "explain", "haproxy", good.addr), /Request failure history/);
  },
);

async function startBreakableServer(t: TestContext) {
  const port = await freePort();
  let status = 200;
  const server = createServer(({ url }, response) =>
    response.writeHead(url === "/health" ? 200 : status).end(),
  );
  await once(server.listen(port, "127.0.0.1"), "listening");
  atEnd(t, () => void server.close().closeAllConnections());
  return { addr: `127.0.0.1:${port}`, break: (): void => void (status = 500) };
}

async function startProxies(t: TestContext, nodes: readonly string[]) {
  const folder = await temporaryFolder(t, "duck-requests-");
  const pathOf = (name: string, suffix: string): string => join(folder, `${name}.${suffix}`);
  const config: Record<"clusters" | "balancers", Record<string, object>> = { clusters: {}, balancers: {} };
  const ports: number[] = [];
  for (const { name, type, ...setup } of SETUPS) {
    ports.push(await freePort());
    const checks = [{ type: "http", url: "/health", every: "1s", timeout: "5s" }];
    config.clusters[name] = { type: "http", nodes, health_checks: checks, policy: { eject_outliers: true } };
    config.balancers[name] = {
      type,
      clusters: [name],
      frontends: { [name]: { bind: `127.0.0.1:${ports.at(-1)}` } },
      ...(type === "haproxy" && {
        mode: "file",
        path: pathOf(name, "cfg"),
        reload: { master: pathOf(name, "sock") },
      }),
      ...(name === "envoy-file" && {
        mode: "file",
        path: pathOf(name, "yaml"),
        admin: `127.0.0.1:${await freePort()}`,
      }),
      ...("settings" in setup && setup.settings),
    };
  }
  const yaml = Object.entries(config)
    .map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`)
    .join("");
  const tier = await startTestTier({ withAgent: true, yaml });
  atEnd(t, () => tier.stop());
  for (const { name, type } of SETUPS) {
    const file = pathOf(name, type === "envoy" ? "yaml" : "cfg");
    if (type === "envoy" && name !== "envoy-file")
      await writeFile(file, await succeed(tier, "balancers", "bootstrap", name));
    await until(() => existsSync(file), `the file of ${name}`);
    const proxy = await (type === "envoy"
      ? startEnvoy({ file })
      : startHaproxy({ files: [file], masterSocket: pathOf(name, "sock") }));
    atEnd(t, () => proxy.stop());
  }
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  return { tier, ports };
}
