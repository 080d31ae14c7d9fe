/** Sends the same traffic through real HAProxy, nginx and Envoy. They must differ only as the docs' table says. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import type { BalancerConfig } from "../../common/config/model.js";
import { temporaryFolder } from "../support/at-end.js";
import { PROXY_PROGRAMS, startBalancer } from "../support/conformance/balancers.js";
import type { ProxyProgram } from "../support/conformance/balancers.js";
import { CASES, DIFFERS } from "../support/conformance/cases.js";
import { exchange, outcomeOf, send } from "../support/conformance/client.js";
import { startSites } from "../support/conformance/sites.js";
import { longTest } from "../support/effort.js";
import { isOlderThan } from "../support/haproxy.js";

const DIFFERENCES = readDifferences();

/** Shortens the response timeout. Each edit must match, so the test fails if a rendered duration changes. */
const SHORT_TIMEOUTS: Readonly<Record<ProxyProgram, readonly [string, string]>> = {
  HAProxy: ["timeout server 1m", "timeout server 1s"],
  // The default of proxy_read_timeout is 60s.
  nginx: ["proxy_next_upstream_timeout 20s;", "proxy_next_upstream_timeout 333ms; proxy_read_timeout 1s;"],
  Envoy: ['"stream_idle_timeout": "3600s"', '"stream_idle_timeout": "1s"'],
};

for (const program of PROXY_PROGRAMS) {
  longTest(program, async (t) => {
    const { sites, handlers } = await startSites(t);
    const [usual, short] = SHORT_TIMEOUTS[program];
    const edit = (text: string): string => {
      assert.ok(text.includes(usual), `${usual} is missing`);
      // Envoy has one timeout for responses and WebSockets, so only the first site gets the short one.
      return program === "Envoy" ? text.replace(usual, short) : text.replaceAll(usual, short);
    };
    const ports = await startBalancer(t, program, sites);
    const impatient = await startBalancer(
      t,
      program,
      { web: sites.web, webSockets: sites.upgrading },
      { edit },
    );

    for (const [title, outcome, run] of CASES) {
      await t.test(title, { timeout: 60_000 }, async () => {
        const cell = DIFFERENCES.get(title)?.[PROXY_PROGRAMS.indexOf(program)] ?? "missing in the docs";

        const actual = await run({ ports, impatient, handlers });

        assert.equal(actual, outcome ?? outcomeIn(cell));
      });
    }
  });
}

test("the table in the docs lists exactly the cases in which the load balancers differ", () => {
  const differing = CASES.filter(([, outcome]) => outcome === DIFFERS).map(([title]) => title);

  assert.deepEqual([...DIFFERENCES.keys()], differing);
  for (const [title, cells] of DIFFERENCES) assert.ok(new Set(cells).size > 1, title);
});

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
