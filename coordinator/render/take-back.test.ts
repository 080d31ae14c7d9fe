import assert from "node:assert/strict";
import { test } from "node:test";

import { renderDecided } from "../../test/support/rendered-config.js";
import { ScriptedState } from "../../test/support/scripted-state.js";
import { balancerView } from "./balancer-view.js";

const [A, B, C] = ["web/a:80", "web/b:80", "web/c:80"];
const FRONTEND = 'frontends: { web: { bind: ":80" } }';
const fail = (script) => script.decide([A, B, C], "healthy").decide(A, "down", { isConclusive: true });
const flap = (script) => fail(fail(fail(script)));

function returning({ check = "", node = "", balancer = "type: haproxy, mode: file", past = fail, level }) {
  const cluster = `type: http, nodes: [{ addr: "a:80", ${node} }, "b:80", "c:80"], health_checks: [{ type: http, ${check} }]`;
  const yaml = `{ web: { ${cluster} } }\nbalancers: { edge: { ${balancer}, clusters: [web], ${FRONTEND} } }`;
  const { state } = past(new ScriptedState(yaml, level));
  const [{ nodes }] = balancerView(state, state.config.value.balancers.edge).clusters;
  return nodes.flatMap(({ addr, mayReturn }) => (mayReturn ? addr : []));
}

test("a proxy may take back a failed node, and one that flaps only if the others cannot do without it", () => {
  assert.deepEqual(returning({}), ["a:80"]);
  assert.deepEqual(returning({ balancer: "type: envoy" }), ["a:80"]);
  assert.deepEqual(returning({ past: flap }), []);
  assert.deepEqual(returning({ past: (script) => flap(script).decide(B, "down", { isConclusive: true }) }), [
    "a:80",
    "b:80",
  ]);
});

test("after rolling restarts, a proxy may take back a node that has failed as often as the others", () => {
  const restarts = (script) => {
    script.decide([A, B, C], "healthy");
    for (const node of [A, B, C, A, B, C, A, B, C])
      script.decide(node, "down", { isConclusive: true }).decide(node, "healthy");
    return script.decide(A, "down", { isConclusive: true });
  };

  assert.deepEqual(returning({ past: restarts }), ["a:80"]);
});

test("a node that flapped long ago may replace one that fails now", () => {
  const past = (script) => flap(script).at(3_600_000).decide(B, "degraded");

  assert.ok(returning({ past }).includes("a:80"));
});

for (const balancer of ["type: haproxy, mode: file", "type: nginx, mode: file", "type: envoy"])
  test(`a failed node may return although all nodes in rotation are down too (${balancer})`, () => {
    assert.deepEqual(returning({ balancer, past: (script) => fail(script).decide([B, C], "down") }), [
      "a:80",
    ]);
  });

for (const [reason, setup] of Object.entries({
  "the body is tested": { check: "expect_body: ok" },
  "the latency is tested": { check: "slow: 100ms" },
  "the certificate is tested": { check: "tls: true" },
  "a status means degraded": { check: "degraded_status: 429" },
  "redirects are followed": { check: "redirects: 1" },
  "the proxy only connects": { check: "method: POST" },
  "there is a second check": { check: "}, { type: tcp" },
  "it needs a long recovery": { check: "rise: 10" },
  "it has no weight": { node: "weight: 0" },
  "it is a backup": { node: "backup: true" },
  "the proxy does not check it": { node: "check: false" },
  "clients use TCP": { balancer: "type: haproxy, mode: file, protocol: tcp" },
  "the proxy's checks are off": { balancer: "type: haproxy, mode: file, check: false" },
  "it is in maintenance": { past: (script) => fail(script).override(A, "maintenance") },
  "it has never passed": { past: (script) => script.decide([B, C], "healthy").decide(A, "down") },
  "older coordinators render too": { level: 22 },
}))
  test(`a proxy takes no node back if ${reason}`, () => assert.deepEqual(returning(setup), []));

test("HAProxy takes no node back by a check that the user has changed", () => {
  const cluster = 'type: http, nodes: ["a:80", "b:80"], health_checks: [{ type: http }]';
  const isEnabled = (line) =>
    /server a:80 .*may return/.test(
      renderDecided(cluster, `${FRONTEND}, options: [${line}]`, ["a:80"]).files[0].text,
    );

  assert.ok(isEnabled("default-server inter 5s"));
  assert.deepEqual(
    ["option httpchk /ping", "http-check expect status 503", "default-server port 81"].filter(isEnabled),
    [],
  );
});
