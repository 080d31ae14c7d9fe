/** A real Envoy on rendered files, with no coordinator to help it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";

import { toXdsFiles, xdsFolderOf } from "../../agent/appliers/envoy/xds-files.js";
import type { JsonObject } from "../../common/config/json.js";
import { XDS_KINDS } from "../../common/model/envoy-resources.js";
import { loadEncoder } from "../../coordinator/deliver/envoy/encode.js";
import { toXdsSnapshot } from "../../coordinator/deliver/envoy/snapshot.js";
import type { ClusterSlice, NodeSlice } from "../../coordinator/render/balancer-view.js";
import { renderEnvoy } from "../../coordinator/render/envoy/render.js";
import { proxyCheckOf } from "../../coordinator/render/proxy-check.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { aCheck } from "../support/decision-fixtures.js";
import { longTest } from "../support/effort.js";
import { envoyConfig } from "../support/envoy-golden.js";
import { startEnvoy } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { clusterSlice, nodeSlice, viewOf } from "../support/haproxy-views.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

longTest(
  "Envoy skips a failing node, and when all fail it uses only those that may get traffic",
  async (t) => {
    const [a, b] = [await startNode(t, "a"), await startNode(t, "b")];
    const idle = [];
    for (const changes of [
      { place: "out" },
      { place: "draining" },
      { attributes: { weight: 0 } },
      { attributes: { backup: true } },
    ] as const)
      idle.push(nodeSlice((await startNode(t, "idle")).addr, changes));
    const edge = await startEdge(t, [nodeSlice(a.addr), nodeSlice(b.addr), ...idle], checked());
    await edge.uses("a b");

    a.onCheck = (response) => {
      response.writeHead(503).end();
      a.onCheck = (next) => next.end();
    };
    const { length } = a.checks;
    await until(async () => {
      assert.equal(await edge.used(), "a b", "one 503 is tolerated");
      return a.checks.length > length + 1;
    }, "the check after the 503");

    a.onCheck = (response) => response.writeHead(503).end();
    await edge.uses("b");
    b.onCheck = a.onCheck;
    await edge.uses("a b");
    a.onCheck = (response) => response.end();
    await edge.uses("a");
  },
);

longTest(
  "a node out of rotation stands in for a failing one, but only while it passes Envoy's check",
  async (t) => {
    const nodes = [await startNode(t, "a"), await startNode(t, "b"), await startNode(t, "c")];
    const [a, b, c] = nodes.map(({ addr }) => nodeSlice(addr));
    const edge = await startEdge(t, [a, b, c], checked());
    await edge.uses("a b c");
    await edge.update([{ ...a, place: "out", mayReturn: true }, b, c]);

    for (const [failing, expected] of [
      ["", "b c"],
      ["b", "a c"],
      ["a b", "c"],
      ["b c", "a"],
      ["a b c", "b c"],
      ["b c", "a"],
    ]) {
      for (const [at, node] of nodes.entries())
        node.onCheck = (response) => response.writeHead(failing.includes("abc"[at]) ? 503 : 200).end();
      await edge.uses(expected);
    }
  },
);

longTest("a hung node that may return leaves before Envoy's own check has failed", async (t) => {
  const [a, b] = [await startNode(t, "a"), await startNode(t, "b")];
  const edge = await startEdge(t, [nodeSlice(a.addr)], checked());
  a.onCheck = () => undefined;

  await edge.update([nodeSlice(a.addr, { place: "out", mayReturn: true }), nodeSlice(b.addr)]);

  await until(async () => (await edge.get()) === "b", "the update");
  // Envoy's workers get the update one after the other.
  await edge.used();
  assert.equal(await edge.used(), "b");
});

longTest("Envoy accepts a stand-in beside many nodes of enormous weight", async (t) => {
  const [a, b] = [await startNode(t, "a"), await startNode(t, "b")];
  const port = await freePort();
  const attributes = { weight: 65_535 };
  const dead = Array.from({ length: 20 }, (_, at) => nodeSlice(`127.0.0.${at + 1}:${port}`, { attributes }));
  const edge = await startEdge(t, [nodeSlice(a.addr)], checked());

  await edge.update([...dead, nodeSlice(b.addr, { place: "out", mayReturn: true })]);

  await edge.uses("b");
});

longTest("one working node among 150 gets all traffic", async (t) => {
  const good = await startNode(t, "good");
  const port = await freePort();
  const dead = Array.from({ length: 149 }, (_, at) => nodeSlice(`127.0.0.${at + 1}:${port}`));

  await (await startEdge(t, [nodeSlice(good.addr), ...dead], checked())).uses("good");
});

longTest("rare checks delay neither a drain nor a return, and a drain lets requests finish", async (t) => {
  const [a, b] = [await startNode(t, "a"), await startNode(t, "b")];
  const edge = await startEdge(
    t,
    [nodeSlice(a.addr), nodeSlice(b.addr, { place: "out" })],
    checked({}, 3_600_000),
  );
  const open = edge.get("/hold");
  const held = await until(() => a.held, "the open request");

  await edge.update([nodeSlice(a.addr, { place: "draining" }), nodeSlice(b.addr)]);
  await edge.uses("b");
  held.end("done");
  assert.equal(await open, "done");

  await edge.update([nodeSlice(a.addr, { place: "draining" }), nodeSlice(b.addr, { place: "out" })]);
  await edge.uses("no healthy upstream");
  await edge.update([nodeSlice(a.addr), nodeSlice(b.addr)]);
  await edge.uses("a b");
});

for (const isCheckTls of [true, false])
  longTest(
    `Envoy's check has our port, method and headers, and ${isCheckTls ? "TLS" : "no TLS"} unlike the traffic`,
    async (t) => {
      const [a, exempt] = [await startNode(t, "a", !isCheckTls), await startNode(t, "exempt", !isCheckTls)];
      const side = await startNode(t, "side", isCheckTls);
      const attributes = isCheckTls ? {} : { ssl: true, verify: "none" };
      const headers = { host: "shop.example", "user-agent": "100% %START_TIME%" };
      const edge = await startEdge(
        t,
        [
          nodeSlice(a.addr, { attributes }),
          nodeSlice(exempt.addr, { attributes: { ...attributes, check: false } }),
        ],
        checked({ port: side.port, method: "HEAD", headers, tls: isCheckTls, status: ["2xx", 599] }),
      );

      await edge.uses("a exempt");
      const { method, headers: sent } = side.checks[0] ?? assert.fail();
      assert.deepEqual([method, sent.host, sent["user-agent"]], ["HEAD", ...Object.values(headers)]);
      side.onCheck = (response) => response.writeHead(404).end();
      await edge.uses("exempt");
    },
  );

longTest("without a harmless check, Envoy skips the TCP nodes that refuse its clients", async (t) => {
  const good = await startNode(t, "good");
  const dead = nodeSlice(`127.0.0.1:${await freePort()}`, { attributes: { weight: 100 } });

  await (await startEdge(t, [nodeSlice(good.addr), dead], { type: "tcp" })).uses("good");
});

function checked(options: JsonObject = {}, everyMs = 1_000): Partial<ClusterSlice> {
  const check = aCheck({
    type: "http",
    options: { url: "/health", ...options },
    everyMs,
    timeoutMs: 5_000,
    fall: 3,
  });
  return { proxyCheck: proxyCheckOf({ type: "http", checks: [check] }, "envoy", []) ?? assert.fail() };
}

async function startNode(t: TestContext, name: string, isTls = false) {
  const port = await freePort();
  const node = {
    port,
    addr: `127.0.0.1:${port}`,
    checks: [] as IncomingMessage[],
    held: null as ServerResponse | null,
    onCheck: (response: ServerResponse): unknown => response.end(),
  };
  const respond: RequestListener = (incoming, response) => {
    if (incoming.url === "/health") {
      node.checks.push(incoming);
      node.onCheck(response);
    } else if (incoming.url === "/hold") node.held = response;
    else response.end(name);
  };
  const server = isTls ? createHttpsServer(await certificate(t), respond) : createServer(respond);
  await once(server.listen(port, "127.0.0.1"), "listening");
  atEnd(t, () => void server.close().closeAllConnections());
  return node;
}

async function certificate(t: TestContext) {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const { cert, key } = await authority.issue("member", "node");
  return { cert: await readFile(cert), key: await readFile(key) };
}

async function startEdge(t: TestContext, first: readonly NodeSlice[], cluster: Partial<ClusterSlice>) {
  const port = await freePort();
  const path = join(await temporaryFolder(t, "duck-envoy-"), "envoy.yaml");
  const config = envoyConfig({
    slowStartMs: 0,
    frontends: { web: { bind: [`127.0.0.1:${port}`], options: [] } },
  });
  const encode = await loadEncoder();
  const update = async (nodes: readonly NodeSlice[]): Promise<void> => {
    const rendering = renderEnvoy(viewOf(config, [clusterSlice(nodes, { skipsFailing: true, ...cluster })]));
    assert.equal(rendering.kind, "rendered");
    const json = rendering.files[0]?.text ?? "";
    // The same resources must be valid for xDS.
    const { resources } = toXdsSnapshot("g", json, null);
    for (const kind of XDS_KINDS) for (const resource of resources[kind].values()) encode(kind, resource);
    for (const file of toXdsFiles(json, { path, balancer: "edge" }).flat()) {
      await writeFile(`${path}.new`, file.text);
      await rename(`${path}.new`, file.path);
    }
  };
  const get = async (url = "/"): Promise<string> => {
    const call = request({ host: "127.0.0.1", port, path: url, agent: false }).end();
    const [response] = (await once(call, "response")) as [IncomingMessage];
    return text(response);
  };
  const used = async (): Promise<string> => {
    const bodies = new Set<string>();
    for (let count = 0; count < 12; count++) bodies.add(await get().catch(() => "error"));
    return [...bodies].sort().join(" ");
  };
  const uses = async (wanted: string): Promise<void> => {
    let last = "";
    await until(
      async () => (last = await used()) === wanted,
      () => `"${wanted}" instead of "${last}"`,
    );
  };
  await mkdir(xdsFolderOf(path));
  await update(first);
  const envoy = await startEnvoy({ file: path });
  atEnd(t, () => envoy.stop());
  await until(() => get().catch(() => null), envoy.output);
  return { update, get, used, uses };
}
