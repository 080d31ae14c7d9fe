import assert from "node:assert/strict";
import { test } from "node:test";

import { configuredTier, renderConfig } from "../../test/support/rendered-config.js";
import { SINCE } from "../state/features.js";
import { balancerView } from "./balancer-view.js";

const NODES = 'nodes: ["10.0.0.1:80", "10.0.0.2:80"]';
const WEB = `type: http, ${NODES}, health_checks: [{ type: http }]`;

test("a proxy repeats an HTTP check, no more often and no more strictly", () => {
  const check = `type: http, url: "https://shop.test:443/up?a=1", status: 204, degraded_status: 429, redirects: 1, every: 30s, timeout: 4s, fall: 5`;

  const { request, ...timing } = sliceOf("http", check).proxyCheck ?? {};

  assert.deepEqual(timing, { intervalMs: 30_000, timeoutMs: 4_000, fall: 5 });
  assert.deepEqual(
    [request?.path, request?.host, request?.port, request?.tls, request?.statuses.join(" ")],
    ["/up?a=1", "shop.test", 443, { serverName: "shop.test" }, "204,204 429,429 300,399"],
  );
});

test("a request with credentials or side effects is replaced by a connection", () => {
  for (const option of [
    "basic_auth: { username: a, password: b }",
    "bearer_token_file: /token",
    "headers: { X-Probe: abc }",
    'url: "/up?key=abc"',
    'url: "/up/${API_TOKEN}"',
    "tls: { cert_file: /a, key_file: /b }",
    "method: POST",
  ])
    assert.equal(sliceOf("http", `type: http, ${option}`).proxyCheck?.request, null, option);
});

test("Envoy does not connect to a server that may count an abandoned handshake", () => {
  assert.equal(sliceOf("tcp", "type: tcp").proxyCheck, undefined);
  assert.equal(sliceOf("redis", "type: info, tls: true").proxyCheck, undefined);
  assert.equal(sliceOf("redis", "type: info").proxyCheck?.request, null);
});

test("a primary is never skipped", () => {
  assert.equal(sliceOf("redis", "type: info", "role: primary").skipsFailing, undefined);
  assert.equal(sliceOf("redis", "type: info, require_role: primary").skipsFailing, undefined);
});

test("check: false and the user's own checks keep HAProxy's file as it is at an older feature level", () => {
  const generations = (keys: string) =>
    new Set(
      [0, 1].map(
        (age) =>
          renderConfig(WEB, `bind: ":80", slow_start: 5s, ${keys}`, SINCE.proxyChecks - age).generation,
      ),
    );

  assert.equal(generations("").size, 2);
  for (const keys of [
    "check: false",
    "options: [default-server track monitor/a]",
    "options: [default-server maxconn 10]",
    "defaults: [default-server no-check]",
    "check: true, options: [option httpchk]",
    "options: [option tcp-check, default-server check]",
  ])
    assert.equal(generations(keys).size, 1, keys);
});

test("HAProxy runs no check that would split, harm or overfill the servers", () => {
  const database = (attribute) =>
    `type: tcp, nodes: ["a:1", {addr: "b:1", ${attribute}}], health_checks: [{ type: tcp }]`;

  assert.match(textOf(database("weight: 1")), / check/);
  assert.doesNotMatch(textOf(database("backup: true")), / check/);
  assert.doesNotMatch(textOf(database("maxconn: 10")), / check/);
  assert.doesNotMatch(textOf(database("weight: 1"), "defaults: [option httpchk GET /health]"), / check/);
  assert.doesNotMatch(textOf(database("track: own"), 'options: ["server own c:1 check"]'), /b:1 .*check/);
});

test("the user's rules keep their meaning beside HAProxy's check", () => {
  assert.match(textOf(WEB, `options: ['stick on src if { src "$NET" }']`), /table web if \{ src "\$NET" \}/);
  assert.match(textOf(WEB, "options: [http-check expect status 200]"), /option httpchk GET \//);
  assert.match(textOf(WEB, "options: [http-check disable-on-404]"), /option httpchk/);
});

test("a proxy that skips servers ramps them up only if slow_start is set", () => {
  assert.doesNotMatch(textOf(WEB), /slowstart/);
  assert.match(textOf(WEB, "slow_start: 30s"), /slowstart 30000ms/);
  assert.match(textOf(WEB, "check: false"), /slowstart 30000ms/);
});

function textOf(cluster: string, keys = "") {
  return renderConfig(cluster, `bind: ":80", ${keys}`).files[0].text;
}

function sliceOf(type: string, check: string, frontend = "") {
  const { view } = configuredTier(
    `clusters: { web: { type: ${type}, ${NODES}, health_checks: [{ ${check} }] } }
balancers: { edge: { type: envoy, clusters: [web], frontends: { web: { bind: ":80", ${frontend} } } } }`,
  ).machine;
  const [slice] = Object.values(view.config.value.balancers).flatMap(
    (each) => balancerView(view, each).clusters,
  );
  assert.ok(slice);
  return slice;
}
