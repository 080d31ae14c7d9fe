import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "./load.js";
import { checksForNode } from "./node-checks.js";

const ROLES = "roles: {primary: /primary, replica: /replica}";
const parse = (checks: string, keys = "type: tcp") =>
  parseConfigText(`clusters: {db: {${keys}, health_checks: [${checks}]}}`, "a.yaml", {}).replicated.clusters[
    "db"
  ];

test("a node's attribute overrides the port of a check that names it", () => {
  const checks = parse("{type: http, port: 8008, port_attribute: api}, {type: http}")?.checks ?? [];
  const portsOf = (attributes: Record<string, string | number>) =>
    checksForNode(checks, attributes).map(({ options }) => options["port"]);

  assert.deepEqual(portsOf({}), [8008, undefined]);
  assert.deepEqual(portsOf({ api: 8009 }), [8009, undefined]);
  assert.deepEqual(portsOf({ api: "8009" }), [8009, undefined]);
  assert.deepEqual(portsOf({ api: "next" }), ["next", undefined]);
});

test("roles that cannot work are rejected", () => {
  for (const [checks, expected, keys] of [
    ["{type: http, roles: true}", /roles: expected a path for each role/],
    ["{type: http, roles: {primary: /p}}", /roles\.replica: is missing/],
    ["{type: http, roles: {primary: p, replica: /r}}", /roles\.primary: is not a path/],
    ["{type: http, roles: {primary: /p, replica: /p}}", /the same path for both roles/],
    [`{type: http, url: /health, ${ROLES}}`, /url: cannot be combined with roles/],
    [`{type: http, degraded_status: 503, ${ROLES}}`, /degraded_status: cannot be combined with roles/],
    [`{type: http, ${ROLES}}, {type: exec, command: c, roles: true}`, /already set in another check/],
    [`{type: http, ${ROLES}}`, /does not apply to Redis/, "type: redis"],
    [`{type: http, ${ROLES}}`, /auto applies only to clusters of type redis/, "type: tcp, failover: auto"],
  ] as const)
    assert.throws(() => parse(checks, keys), expected, checks);
});
