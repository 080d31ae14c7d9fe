import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../load.js";
import { trafficWarnings } from "./traffic-warnings.js";

const roles = (more = "") =>
  `type: tcp, health_checks: [{type: http, roles: {primary: /p, replica: /r}, ${more}}]`;
const nodes = (attribute: string) => `nodes: [{addr: "a.test:1", ${attribute}}]`;
const rewrite = (action: string, match: string) =>
  `bind: 1, options: ["http-request ${action}"], routes: [{${match}, cluster: app}]`;
const TLS = ":443 ssl crt /a.pem";
const INCLUDE = '["include /a.conf;"]';

/** The load balancer's type and keys, the cluster's keys, the frontend's keys, and the warning. */
const CASES: readonly (readonly [string, string, string, RegExp | null])[] = [
  [
    "envoy",
    roles(),
    "bind: 1, role: replica",
    /^load balancer lb: frontend app: Envoy does not close.*lagging/,
  ],
  ["envoy", roles(), "bind: 1, role: primary", null],
  ["envoy", roles("tls: true"), "bind: 1, role: primary", /demoted primary/],
  ["envoy", "type: redis", "bind: 1, role: replica", /lagging replica/],
  ["envoy", "type: redis", "bind: 1, role: primary", null],
  ["envoy, lb_policy: MAGLEV", "type: redis", "bind: 1", null],
  ["envoy", "type: tcp", "bind: 1", /disabled node/],
  ["envoy", "type: http", "bind: 1", null],
  ["haproxy", roles(), "bind: 1, role: replica", null],
  ["haproxy", "type: grpc", `bind: "${TLS} alpn http/1.1"`, /use "alpn h2"/],
  ["haproxy", "type: grpc", `bind: [80, "${TLS}"]`, null],
  ["nginx", "type: tcp", `bind: ["${TLS} alpn mqtt", ":444 ssl crt /a.pem"]`, /"alpn" is ignored/],
  ["nginx", "type: tcp", `bind: ["${TLS} alpn mqtt", 80]`, null],
  ["nginx", `type: http, ${nodes("alpn: h2")}`, "bind: 1, routes: [{cluster: app}]", /ignores.*a\.test:1/],
  ["envoy", `type: grpc, ${nodes("alpn: h2")}`, "bind: 1", null],
  [`nginx, defaults: ${INCLUDE}`, "type: http", "bind: 1", /"include \/a\.conf" in defaults/],
  ['nginx, defaults: ["include mime.types;"]', "type: http", "bind: 1", null],
  ["nginx", "type: http", `bind: 1, options: ${INCLUDE}`, null],
  ["nginx", `type: http, ${nodes("ssl: true")}`, `bind: 1, options: ${INCLUDE}`, /without TLS/],
  [
    "haproxy",
    "type: http",
    rewrite("replace-path /old /a", "path: /a"),
    /replace-path" does not change the route/,
  ],
  ["haproxy", "type: http", rewrite("normalize-uri path-strip-dotdot", "path: /a"), /deny rules/],
  ["haproxy", "type: http", rewrite("set-header Host a.test", "host: a.test"), /by the host/],
  ["haproxy", "type: http", rewrite("set-header Host-Id 1", "host: a.test"), null],
  ["haproxy", "type: http", rewrite("set-path /a", "host: a.test"), null],
];

test("warns only about settings with which a proxy treats traffic differently", () => {
  for (const [balancer, cluster, frontend, expected] of CASES) {
    const text = `clusters: {app: {${cluster}}}
balancers: {lb: {type: ${balancer}, mode: file, clusters: [app], frontends: {app: {${frontend}}}}}`;

    const warnings = trafficWarnings(parseConfigText(text, "a.yaml", {}).replicated);

    assert.equal(warnings.length, expected === null ? 0 : 1, text);
    if (expected !== null) assert.match(warnings.join(), expected);
  }
});
