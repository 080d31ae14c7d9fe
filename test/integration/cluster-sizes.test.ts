/** The real proxies start with clusters of every size, and with the longest names and largest weights. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../../coordinator/render/balancer-view.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { envoyConfig } from "../support/envoy-golden.js";
import { freePort } from "../support/free-port.js";
import { clusterSlice, haproxyConfig, nodeSlice, viewOf } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { startRendered, renderedText, writeNginxFile } from "../support/rendered-proxy.js";
import { startWebServer } from "../support/web-server.js";

const EVERY_SIZE = [...Array.from({ length: 300 }, (_, at) => at + 1), 512, 1_024, 2_048];
const CONFIGS = { haproxy: haproxyConfig, nginx: nginxConfig, envoy: envoyConfig };

/** IPv4, IPv6 and the longest Unix socket path that HAProxy accepts. No test sends traffic to them. */
function nodeAt(at: number, isBackup: boolean): NodeSlice {
  const addrs = [`127.0.0.1:${at + 1}`, `[::1]:${at + 1}`, `unix:/${String(at).padStart(96, "x")}`];
  return nodeSlice(addrs[at % 3] ?? "", { attributes: { weight: 65_535, backup: isBackup } });
}

/** All but the first node of every second cluster are backups. Names have the maximum length. */
function clustersOf(sizes: readonly number[], type: "http" | "tcp"): readonly ClusterSlice[] {
  return sizes.map((size, index) =>
    clusterSlice(
      Array.from({ length: size }, (_, at) => nodeAt(at, index % 2 === 1 && at > 0)),
      { name: `${type}-${size}-`.padEnd(100, "n"), type },
    ),
  );
}

/** Short names use other allocation sizes in nginx's zone than long ones. */
function plainCluster(size: number): ClusterSlice {
  const nodes = Array.from({ length: size }, (_, at) => nodeSlice(`127.0.0.1:${10_000 + at}`));
  return clusterSlice(nodes, { name: `c${size}` });
}

/** Starts the proxy with these clusters and one more, and sends a request to that one. */
async function assertServes(
  t: TestContext,
  type: keyof typeof CONFIGS,
  clusters: readonly ClusterSlice[],
  changes: Partial<BalancerConfig> = {},
): Promise<void> {
  const [web, port] = [await startWebServer(), await freePort()];
  atEnd(t, () => web.stop());
  const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
  const balancer = CONFIGS[type]({ frontends, ...changes });
  await startRendered(t, viewOf(balancer, [...clusters, clusterSlice([nodeSlice(web.addr)])]));

  assert.equal(await (await fetch(`http://127.0.0.1:${port}/`)).text(), String(web.port));
}

longTest("nginx starts with HTTP and TCP clusters of every size", (t) =>
  assertServes(t, "nginx", [...EVERY_SIZE.map(plainCluster), ...clustersOf(EVERY_SIZE, "tcp")]),
);

/** HAProxy and Envoy take several seconds for all sizes together, which is too close to the time limit for a start. */
const BATCHES = 5;

for (const type of ["haproxy", "envoy"] as const) {
  for (let batch = 0; batch < BATCHES; batch++) {
    const sizes = EVERY_SIZE.filter((size) => size % BATCHES === batch);
    longTest(`${type} starts with clusters of every size, part ${batch + 1}`, (t) =>
      assertServes(t, type, clustersOf(sizes, "http")),
    );
  }
}

longTest("nginx's zones fit memory pages of 16 and 64 KiB", async (t) => {
  const folder = await temporaryFolder(t);
  const [source, library] = [join(folder, "pages.c"), join(folder, "pages.so")];
  await writeFile(
    source,
    '#include <stdlib.h>\nint getpagesize(void) { return atoi(getenv("PAGE_BYTES")); }\n',
  );
  if (spawnSync("cc", ["-shared", "-fPIC", "-o", library, source]).status !== 0) {
    t.skip("needs a C compiler to give nginx another page size");
    return;
  }
  const check = async (view: BalancerView, pageBytes: number): Promise<string> => {
    const { file } = await writeNginxFile(folder, view);
    const env = { ...process.env, LD_PRELOAD: library, PAGE_BYTES: String(pageBytes) };
    return (await promisify(execFile)(needProgram("nginx"), ["-t", "-c", file], { env })).stderr;
  };
  // A zone is fullest just before its size doubles.
  const sizes = [1, 32, 160, 300, 416, 928];
  const view = viewOf(nginxConfig(), [...clustersOf(sizes, "http"), ...clustersOf(sizes, "tcp")]);

  // Shows that nginx does use the page size that it is given.
  const legacy = viewOf(nginxConfig(), clustersOf([1], "http"));
  await assert.rejects(check({ ...legacy, hasLegacySettings: true }, 16_384), /is too small/);
  for (const pageBytes of [16_384, 65_536]) assert.match(await check(view, pageBytes), /test is successful/);
});

longTest("nginx gets weights that keep its consistent hash small, in the same proportions", () => {
  const nodes = Array.from({ length: 300 }, (_, at) =>
    nodeSlice(`127.0.0.1:${at + 1}`, { attributes: { weight: at === 0 ? 16_384 : 32_768 } }),
  );

  const text = renderedText(viewOf(nginxConfig({ algorithm: "source" }), [clusterSlice(nodes)]));

  assert.deepEqual(new Set(text.match(/weight=\d+/g)), new Set(["weight=32", "weight=64"]));
});

for (const type of ["haproxy", "nginx"] as const) {
  longTest(`${type} starts with the longest comment`, (t) => {
    const node = nodeSlice("127.0.0.1:1", { attributes: { comment: "€ ".repeat(2_048) } });
    return assertServes(t, type, [clusterSlice([node], { name: "noted" })]);
  });
}

longTest("HAProxy starts with the most words that a server line can have", (t) => {
  const counts = "maxconn minconn maxqueue pool-max-conn fall rise port agent-port error-limit".split(" ");
  const times = "pool-purge-delay inter fastinter downinter agent-inter slowstart".split(" ");
  const words = "cookie check-sni check-alpn verifyhost".split(" ");
  const attributes = {
    ...Object.fromEntries([...counts, ...times, ...words].map((name) => [name, 5])),
    addr: "127.0.0.1",
    "agent-addr": "127.0.0.1",
    source: "127.0.0.1",
    observe: "layer4",
    "on-error": "fastinter",
    "on-marked-down": "shutdown-sessions",
    "on-marked-up": "shutdown-backup-sessions",
    "init-addr": "none",
    "resolve-prefer": "ipv4",
    verify: "none",
    weight: 1,
    comment: "one word too many",
  };
  const cluster = clusterSlice([nodeSlice("127.0.0.1:1", { attributes, place: "out" })], { name: "wordy" });

  assert.equal(
    /^server .*/m.exec(renderedText(viewOf(haproxyConfig({ mode: "marker" }), [cluster])))?.[0].split(" ")
      .length,
    64,
  );
  return assertServes(t, "haproxy", [cluster]);
});

longTest("Envoy starts with LOGICAL_DNS and more than one node", (t) => {
  const { envoy } = envoyConfig({}, { dnsType: "LOGICAL_DNS" });
  const named = clusterSlice([nodeSlice("localhost:1"), nodeSlice("localhost:2")], { name: "named" });
  return assertServes(t, "envoy", [named], envoy === undefined ? {} : { envoy });
});
