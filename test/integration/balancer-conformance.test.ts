/** Sends the same traffic through real HAProxy, nginx and Envoy. They must differ only as the docs' table says. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { Agent } from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { temporaryFolder } from "../support/at-end.js";
import { PROXY_PROGRAMS, startBalancer } from "../support/conformance/balancers.js";
import type { ProxyProgram } from "../support/conformance/balancers.js";
import { CASES, DIFFERS } from "../support/conformance/cases.js";
import { exchange, outcomeOf, send } from "../support/conformance/client.js";
import { startLiveBalancers } from "../support/conformance/live-balancers.js";
import { PROTOCOL_CASES } from "../support/conformance/protocol-cases.js";
import { QUIET_CASES } from "../support/conformance/quiet-cases.js";
import { startSites } from "../support/conformance/sites.js";
import { runDuckctl } from "../support/test-tier.js";
import { longTest } from "../support/effort.js";
import { isOlderThan } from "../support/haproxy.js";
import { until } from "../support/until.js";

const DIFFERENCES = readDifferences();
const ALL_CASES = [...CASES, ...PROTOCOL_CASES, ...QUIET_CASES];
const POOLED_TCP = "Open TCP connection to a node that is down or disabled";

/** Shortens the response timeout. Each edit must match, so the test fails if a rendered duration changes. */
const SHORT_TIMEOUTS: Readonly<Record<ProxyProgram, readonly (readonly [RegExp, string])[]>> = {
  HAProxy: [
    [/timeout server 1m/, "timeout server 1s"],
    [/timeout client 1m/, "timeout client 1500ms"],
  ],
  nginx: [
    [/proxy_next_upstream_timeout 20s;/g, "proxy_next_upstream_timeout 333ms;"],
    // The default of each is 60s.
    [
      /access_log off;/,
      "$& proxy_read_timeout 1s; grpc_read_timeout 1s; grpc_send_timeout 1s; client_body_timeout 1s;",
    ],
  ],
  // Envoy has one timeout for responses and streams, so only one site gets the short one.
  Envoy: [[/("stat_prefix": "web",.*?"stream_idle_timeout": )"3600s"/s, '$1"1s"']],
};

for (const program of PROXY_PROGRAMS) {
  longTest(program, async (t) => {
    const { sites, ...nodes } = await startSites(t);
    const edit = (rendered: string): string =>
      SHORT_TIMEOUTS[program].reduce((text, [usual, short]) => {
        assert.match(text, usual);
        return text.replace(usual, short);
      }, rendered);
    const ports = await startBalancer(t, program, sites);
    const impatient = await startBalancer(
      t,
      program,
      { web: sites.web, webSockets: sites.upgrading, rpc: sites.rpc, redis: sites.redis, tcp: sites.tcp },
      { edit },
    );

    for (const [title, outcome, run] of ALL_CASES) {
      await t.test(title, { timeout: 60_000 }, async () => {
        const cell = DIFFERENCES.get(title)?.[PROXY_PROGRAMS.indexOf(program)] ?? "missing in the docs";

        const actual = await run({ ports, impatient, ...nodes });

        assert.equal(actual, outcome ?? outcomeIn(cell));
      });
    }
  });
}

test("the table in the docs lists exactly the cases in which the load balancers differ", () => {
  const differing = ALL_CASES.filter(([, outcome]) => outcome === DIFFERS).map(([title]) => title);

  assert.deepEqual([...DIFFERENCES.keys()], [...differing, POOLED_TCP]);
  for (const [title, cells] of DIFFERENCES) assert.ok(new Set(cells).size > 1, title);
});

test("config validate points to the table, without a warning or a failure", async (t) => {
  const file = join(await temporaryFolder(t), "clusterduck.yaml");
  await writeFile(
    file,
    "clusters: {a: {type: http}}\nbalancers: {b: {type: envoy, clusters: [a], frontends: {a: {bind: 80}}}}",
  );

  const { code, out, err } = await runDuckctl(["config", "validate", file, "-o", "json"]);

  assert.equal(code, 0);
  assert.deepEqual(JSON.parse(out), { file, isValid: true, warnings: [] });
  assert.match(err, /^note: Envoy rejects .*load-balancers\.md\n$/);
});

longTest("pooled connections to a node that leaves rotation", async (t) => {
  const { sites, handlers } = await startSites(t);
  handlers.set("/", ({ socket }, response) => {
    // Without its keep-alive timeout, the node never closes a connection itself.
    response.end(`127.0.0.1:${socket.localPort}`, () => socket.setTimeout(0));
  });
  const [leaving = "", other = ""] = sites.web.nodes.map(({ addr }) => addr);
  const { ports, disable } = await startLiveBalancers(t, [{ addr: leaving }, { addr: other, backup: true }]);
  const agent = new Agent({ keepAlive: true });
  t.after(() => agent.destroy());
  const nodeAt = (port: number) => send(port, { agent }).then(({ body }) => body, String);
  for (const port of ports.flatMap(({ http, tcp }) => [http, tcp]))
    await until(async () => (await nodeAt(port)) === leaving, "a pooled connection");

  await disable(leaving);

  for (const [at, { http, tcp }] of ports.entries()) {
    const moves = (port: number) =>
      until(async () => (await nodeAt(port)) === other, `${PROXY_PROGRAMS[at]} uses the other node`);
    await moves(http);
    assert.equal((await send(tcp)).body, other);
    if (DIFFERENCES.get(POOLED_TCP)?.[at] === "closed") await moves(tcp);
    else assert.equal(await nodeAt(tcp), leaving);
  }
});

longTest(
  "nginx sends each header once with included files, and keeps the defaults that they do not set",
  async (t) => {
    const { sites, handlers } = await startSites(t);
    handlers.set("/large", (_, response) => response.setHeader("cookie", "x".repeat(14_000)).end());
    const folder = await temporaryFolder(t);
    const include = async (name: string, text: string): Promise<readonly string[]> => {
      await writeFile(join(folder, name), text);
      return [`include ${join(folder, name)};`];
    };
    const names = ["X-Forwarded-For", "X-Forwarded-Proto", "Host"];
    const own = names.map((name) => `proxy_set_header ${name} own;`);
    const keepAlive = 'proxy_http_version 1.1; proxy_set_header Connection "";';
    const ports = await startBalancer(
      t,
      "nginx",
      {
        included: { ...sites.web, options: await include("headers", own.join("\n")) },
        oneLine: { ...sites.web, options: [own.join(" ")] },
        unrelated: { ...sites.web, options: await include("gzip", "gzip on;") },
        keepAlive: { ...sites.web, options: await include("keep-alive", keepAlive) },
        inlineKeepAlive: { ...sites.web, options: [keepAlive] },
        ownStatus: { ...sites.web, options: ["error_page 420 = @own;", "location @own { return 403; }"] },
        nested: { ...sites.web, options: ["location /own {", "proxy_set_header Host own;", "}"] },
      },
      { changes: { defaultsOptions: await include("limits", "client_max_body_size 1k;") } },
    );

    for (const [site, port] of Object.entries(ports)) {
      const values = outcomeOf(await send(port, { headers: { host: "shop" } }), ({ rawHeaders }) =>
        names.map((name) => rawHeaders.filter((_, at) => rawHeaders[at - 1] === name)),
      );

      assert.equal(
        values,
        ["included", "oneLine"].includes(site) ? "own,own,own" : "127.0.0.1,http,shop",
        site,
      );
      assert.equal((await send(port, { path: "/large" })).status, 200, site);
      assert.equal((await send(port, { method: "POST", body: "x".repeat(2_000) })).status, 413, site);
      assert.equal((await send(port, { headers: { accept: "text/event-stream" } })).status, 200, site);
      const offer = await send(port, { headers: { connection: "upgrade", upgrade: "websocket" } });
      assert.equal(
        outcomeOf(offer, ({ headers }) => [headers.connection]),
        "upgrade",
        site,
      );
    }
  },
);

longTest("the user's own lines keep their effect, and conflict with no generated line", async (t) => {
  const { sites, handlers } = await startSites(t);
  handlers.set("/large", (request, response) =>
    response.setHeader("cookie", request.headers.cookie ?? "").end(),
  );
  const included = join(await temporaryFolder(t), "proxy.conf");
  const buffers = ["proxy_buffer_size 32k;", "proxy_buffers 4 32k;"];
  const ownProto = "proxy_set_header X-Forwarded-Proto own;";
  await writeFile(included, [...buffers, ownProto, "proxy_next_upstream_timeout 1s;"].join("\n"));
  const requestBuffers = "large_client_header_buffers 4 32k;";
  const haproxyProto = "http-request add-header X-Forwarded-Proto own";
  const globalOptions = ["tune.bufsize 34816", "zero-warning"];
  const variants: readonly (readonly [ProxyProgram, Partial<BalancerConfig>, readonly string[], string])[] = [
    ["HAProxy", { globalOptions, backendOptions: [haproxyProto] }, [], "own"],
    ["HAProxy", { globalOptions }, [haproxyProto], "own"],
    ["HAProxy", { globalOptions }, ["tcp-request content accept", "use_backend web if TRUE"], "http"],
    ["nginx", { defaultsOptions: [requestBuffers, ...buffers, ownProto] }, [], "own"],
    ["nginx", { defaultsOptions: [requestBuffers] }, [`${buffers.join(" ")} ${ownProto}`], "own"],
    ["nginx", { defaultsOptions: [requestBuffers] }, [`include ${included};`], "own"],
    ["nginx", { defaultsOptions: [requestBuffers, `include ${included};`] }, [], "http"],
  ];

  for (const [program, changes, options, proto] of variants) {
    const { web } = await startBalancer(t, program, { web: { ...sites.web, options } }, { changes });
    const large = await send(web, { path: "/large", headers: { cookie: "x".repeat(32_000) } });
    const forwarded = outcomeOf(await send(web), ({ headers }) => [
      headers["x-forwarded-for"],
      headers["x-forwarded-proto"],
    ]);

    const variant = JSON.stringify([changes, options]);
    assert.equal(large.headers.cookie?.length, 32_000, variant);
    assert.equal(forwarded, `127.0.0.1,${proto}`, variant);
  }

  const tcpOptions = [
    "proxy_half_close off;",
    "proxy_ssl on;",
    "proxy_ssl_server_name on;",
    "proxy_ssl_name a.test;",
    "proxy_ssl_protocols TLSv1.3;",
  ];
  const ports = await startBalancer(t, "nginx", {
    smallBuffers: { ...sites.web, options: ["proxy_buffers 4 4k;"] },
    ownTls: { ...sites.nameless, options: ["proxy_ssl_verify off;"] },
    tcp: { ...sites.tlsTcp, options: tcpOptions },
  });
  assert.equal((await send(ports.smallBuffers)).status, 200);
  assert.equal((await send(ports.ownTls)).status, 200);
  assert.equal(await exchange(ports.tcp, ""), "SNI a.test");
});

/** Reads cells such as "504 after 1 minute", and "400; from 3.1: 431" for what depends on HAProxy's version. */
function outcomeIn(cell: string): string {
  const [, before = cell, major, minor, since] = /^([^;]*); from (\d+)\.(\d+): (.*)$/.exec(cell) ?? [];
  const outcome = since === undefined || isOlderThan(Number(major), Number(minor)) ? before : since;
  return outcome.replace(/ after .*/, "");
}

/** The outcomes in the order of `PROXY_PROGRAMS`, by title. */
function readDifferences(): ReadonlyMap<string, readonly string[]> {
  const page = readFileSync(new URL("../../docs/how-to/load-balancers.md", import.meta.url), "utf8");
  const section = page.split(/^#+ /m).find((each) => each.startsWith("Differences between")) ?? "";
  const [header, , ...rows] = section
    .split("\n")
    .filter((line) => line.startsWith("|"))
    .map((line) =>
      line
        .split("|")
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );
  assert.deepEqual(header?.slice(1), PROXY_PROGRAMS);
  return new Map(rows.map(([title = "", ...cells]) => [title, cells]));
}
