import assert from "node:assert/strict";
import { test } from "node:test";

import type { JsonObject } from "../../../common/config/json.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { aCheck } from "../../../test/support/decision-fixtures.js";
import { endpointCheckOf, repeatableRoleCheck } from "./role-check.js";

const checkWith = (options: JsonObject) =>
  aCheck({ options: { roles: { primary: "/primary", replica: "/replica" }, ...options } });

test("Envoy repeats only a check that needs no TLS, credentials or special request", () => {
  const isRepeated = (options: JsonObject, attributes: NodeAttributes = {}): boolean => {
    const nodes = [{ addr: "a:1", attributes, place: "in" } as const];
    const slice = {
      name: "db",
      type: "tcp",
      visibleRole: null,
      nodes,
      roleCheck: checkWith(options),
    } as const;
    return repeatableRoleCheck(slice) !== undefined;
  };

  assert.equal(isRepeated({ port: 8008 }), true);
  assert.equal(isRepeated({}, { ssl: true }), false);
  for (const options of [
    { tls: true },
    { bearer_token_file: "/t" },
    { headers: { host: "db" } },
    { status: 302 },
  ])
    assert.equal(isRepeated(options), false, JSON.stringify(options));
});

test("Envoy checks the same port as the agent", () => {
  const check = checkWith({ port: 8008, port_attribute: "api" });

  assert.deepEqual(endpointCheckOf(check, { api: 8009 }, { kind: "tcp", host: "::1", port: 5432 }), {
    health_check_config: { port_value: 8009, hostname: "[::1]:8009" },
  });
});
