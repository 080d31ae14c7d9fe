import assert from "node:assert/strict";
import { test } from "node:test";

import type { JsonObject } from "../../common/config/json.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { clusterOf } from "../../test/support/cluster-config.js";
import { envoyConfig } from "../../test/support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../../test/support/fake-replica.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { nginxConfig } from "../../test/support/nginx-golden.js";
import type { NodeRecord } from "../state/model.js";
import { renderBalancer } from "./render.js";

const frontends = { web: { bind: [":80", ":81 accept-proxy"], options: [] } };

const nodeWith = (attributes: NodeAttributes, addr = "a.example:443"): NodeRecord =>
  nodeRecord("web", addr, { ip: "10.0.0.1", attributes: { ssl: true, ca_file: "/ca.pem", ...attributes } });

/** Renders the cluster "web" with one health check that has these options. */
function render(balancer: BalancerConfig, nodes: readonly NodeRecord[], options: JsonObject, level = 17) {
  const { state } = fakeReplica([balancer], nodes);
  const cluster = clusterOf({ name: "web" });
  const web = { ...cluster, checks: cluster.checks.map((check) => ({ ...check, options })) };
  const config = { ...state.config, value: { ...state.config.value, clusters: { web } } };
  const rendering = renderBalancer(
    { ...state, config, featureLevel: { ...state.featureLevel, level } },
    balancer,
  );
  assert.equal(rendering.kind, "rendered");
  return { ...rendering, text: rendering.files[0]?.text ?? "" };
}

const HAPROXY_CASES: readonly (readonly [
  string,
  Partial<BalancerConfig>,
  NodeAttributes,
  JsonObject,
  string,
])[] = [
  ["checks with TLS", {}, {}, { tls: true }, "sni str(a.example)"],
  ["checks without TLS, which do not prove the certificate's name", {}, {}, {}, ""],
  ["checks without TLS, and no verification", {}, { verify: "none" }, {}, "sni str(a.example)"],
  [
    "HAProxy's own check",
    { isCheckedByProxy: true },
    {},
    { tls: true },
    "check-sni a.example sni str(a.example)",
  ],
  ["an expression", {}, { sni: "req.hdr(host)" }, { tls: true }, "sni req.hdr(host)"],
  ["sni: false", {}, { sni: false }, { tls: true }, ""],
  ["ssl as text", {}, { ssl: "yes" }, { tls: true }, "sni str(a.example)"],
  ["default-server sni", { backendOptions: ["default-server sni req.hdr(host)"] }, {}, { tls: true }, ""],
  ["default-server verifyhost", { defaultsOptions: ["default-server verifyhost b"] }, {}, { tls: true }, ""],
  ["verifyhost with an IP address", {}, { verifyhost: "10.0.0.1" }, {}, ""],
  ["checks that verify an IP address", {}, {}, { url: "https://10.0.0.1/" }, ""],
  ["checks on another port", {}, {}, { url: "https://admin.example:8443/" }, ""],
  ["markers and checks with TLS", { mode: "marker" }, {}, { tls: true }, "sni str(a.example)"],
  ["an include file and server_name", { mode: "include" }, {}, { tls: { server_name: "b" } }, "sni str(b)"],
  ["an include file and checks without TLS", { mode: "include" }, {}, {}, ""],
  ["a server_name that is not a name", {}, {}, { tls: { server_name: "b) check #" } }, ""],
];

for (const [title, changes, attributes, check, expected] of HAPROXY_CASES) {
  test(`HAProxy's SNI with ${title}`, () => {
    const { text } = render(haproxyConfig(changes), [nodeWith(attributes)], check);

    const line = /^ *server .*/m.exec(text)?.[0] ?? "no server";
    assert.match(line, / ssl /);
    assert.equal((line.match(/\S*sni \S+/g) ?? []).join(" "), expected);
  });
}

test("`ssl: yes` keeps the verification that HAProxy inherits from the user's lines", () => {
  const nodes = [nodeRecord("web", "10.0.0.1:443", { attributes: { ssl: "yes" } })];
  const lineOf = (changes: Partial<BalancerConfig>): string =>
    /^ *server .*/m.exec(render(haproxyConfig(changes), nodes, {}).text)?.[0] ?? "no server";

  assert.match(lineOf({}), / ssl verify required ca-file @system-ca$/);
  assert.match(lineOf({ defaultsOptions: ["default-server verify none"] }), / ssl$/);
  assert.match(lineOf({ backendOptions: ["default-server ca-file /ca.pem"] }), / ssl$/);
  assert.match(lineOf({ globalOptions: ["ssl-server-verify none"] }), / ssl$/);
  assert.match(lineOf({ mode: "marker" }), / ssl$/);
});

test("Envoy and nginx use the node's name when sni is an HAProxy expression", () => {
  const nodes = [nodeWith({ sni: "req.hdr(host)" })];

  assert.match(render(envoyConfig(), nodes, {}).text, /"sni": "a\.example"/);
  assert.match(render(nginxConfig({ frontends }), nodes, {}).text, /proxy_ssl_name a\.example;/);
});

test("TLS directives in the user's own nginx blocks do not replace ours", () => {
  const own = ["proxy_ssl_verify off;", "proxy_ssl_trusted_certificate /other.pem;"];
  const textWith = (defaultsOptions: readonly string[]): string =>
    render(nginxConfig({ frontends, defaultsOptions }), [nodeWith({})], {}).text;

  for (const nested of [["server {", ...own, "}"], [`server { listen 82; ${own.join(" ")} }`]]) {
    assert.match(textWith(nested), /proxy_ssl_verify on;/);
    assert.match(textWith(nested), /proxy_ssl_trusted_certificate \/ca\.pem;/);
  }
  assert.doesNotMatch(textWith(["server {", "}", ...own]), /proxy_ssl_verify on|\/ca\.pem/);
});

test("nginx warns about the TLS attributes that it cannot apply", () => {
  const warningsOf = (changes: Partial<BalancerConfig>, ...nodes: readonly NodeRecord[]): string =>
    render(nginxConfig({ frontends, ...changes }), nodes, {}).warnings.join("\n");

  assert.equal(warningsOf({}, nodeWith({})), "");
  assert.match(warningsOf({ mode: "include", frontends: {} }, nodeWith({})), /"ssl" is ignored/);
  assert.match(warningsOf({ protocol: "tcp" }, nodeWith({})), /"ssl" is ignored/);
  assert.match(warningsOf({}, nodeWith({}, "10.0.0.1:443")), /without a host name.*10\.0\.0\.1:443/);
  assert.match(
    warningsOf({}, nodeWith({ ca_file: "/a; b" })),
    /TLS attributes of a\.example:443 are ignored/,
  );
  assert.match(
    warningsOf({}, nodeWith({}), nodeWith({ verify: "none" }, "b.example:443")),
    /differ from the majority.*1 node, such as b\.example:443/,
  );
});

test("the output changes at feature level 17, and not before", () => {
  const nodes = [nodeWith({}), nodeWith({ sni: "req.hdr(host)" }, "b.example:443")];
  const check = { tls: { server_name: "c.example" } };
  // As rendered by 1.0.0-alpha.16.
  const generations = [
    [haproxyConfig({ frontends }), "4ee8c383e22ef493"],
    [nginxConfig({ frontends }), "a46ecf7b1ce301b8"],
    [nginxConfig({ frontends, protocol: "tcp" }), "5498f7d79434abfc"],
    [envoyConfig({ frontends }), "cadf457109c2a8d9"],
  ] as const;

  for (const [balancer, generation] of generations) {
    assert.equal(render(balancer, nodes, check, 16).generation.slice(0, 16), generation);
    assert.notEqual(render(balancer, nodes, check, 17).generation.slice(0, 16), generation);
  }
});
