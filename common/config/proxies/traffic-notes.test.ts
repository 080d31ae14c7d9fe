import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../load.js";
import { trafficNotes } from "./traffic-notes.js";

const TLS = ":443 ssl crt /a.pem";
const NGINX = /^nginx rejects TRACE.*PUT.*1 minute.*load-balancers\.md$/;

/** The load balancer's type, the cluster's type, the frontend's keys, and the notes. */
const CASES: readonly (readonly [string, string, string, ...RegExp[]])[] = [
  ["haproxy", "http", `bind: "${TLS}"`, /^HAProxy.*1 minute/],
  ["envoy", "http", "bind: 1", /^Envoy.*QUERY/],
  ["nginx", "http", "bind: 1", NGINX],
  ["nginx", "redis", "bind: 1"],
  ["envoy", "grpc", `bind: "${TLS}"`],
  ["nginx", "http", "bind: 1, certificates: [/a.pem], routes: [{cluster: app}]", NGINX, /TLS 1\.2/],
  ["nginx", "tcp", `bind: "${TLS}", options: ["ssl_protocols TLSv1.1;"]`],
  ["nginx", "tcp", `bind: "${TLS}", options: ["ssl_ciphers DEFAULT:@SECLEVEL=0;"]`],
  ["nginx", "tcp", `bind: "${TLS} alpn mqtt"`, /TLS 1\.2/, /refuses a client/],
  ["envoy", "tcp", `bind: "${TLS} alpn h2"`, /nodes must speak/],
  ["haproxy", "tcp", `bind: "${TLS} alpn h2"`],
  ["nginx", "http", 'bind: 1, options: ["include /a.conf;"]', NGINX, /X-Forwarded-Proto/],
  ["nginx", "http", 'bind: 1, options: ["error_page 502 /a;"]', NGINX, /"error_page"/],
  ["nginx", "http", 'bind: 1, options: ["error_page 502 /a; recursive_error_pages on;"]', NGINX],
];

test("names each limit once per type of proxy, and only if a frontend has it", () => {
  for (const [type, cluster, frontend, ...expected] of CASES) {
    const balancer = `{type: ${type}, mode: file, clusters: [app], frontends: {app: {${frontend}}}}`;
    const text = `clusters: {app: {type: ${cluster}}}\nbalancers: {a: ${balancer}, b: ${balancer}}`;

    const notes = trafficNotes(parseConfigText(text, "a.yaml", {}).replicated);

    assert.equal(notes.length, expected.length, text);
    for (const [at, pattern] of expected.entries()) assert.match(notes[at] ?? "", pattern);
  }
});

test("names the short shutdown timeout of an nginx that serves HTTP and TCP", () => {
  const isNamed = (keys: string): boolean => {
    const text = `clusters: {web: {type: http}, db: {type: redis}}
balancers: {lb: {type: ${keys}, mode: file, clusters: [web, db], frontends: {web: {bind: 1}, db: {bind: 2}}}}`;
    return trafficNotes(parseConfigText(text, "a.yaml", {}).replicated)
      .join()
      .includes("worker_shutdown_timeout");
  };

  assert.deepEqual(["nginx", 'nginx, global: ["worker_shutdown_timeout 30s;"]', "haproxy"].map(isNamed), [
    true,
    false,
    false,
  ]);
});
