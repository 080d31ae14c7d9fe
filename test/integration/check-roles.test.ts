/** How HTTP, exec and module checks with `roles` report a node's role. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import type { HealthCheck } from "../../agent/checks/check.js";
import { createExecCheck } from "../../agent/checks/exec.js";
import { createHttpCheck } from "../../agent/checks/http/http.js";
import { createModuleCheck } from "../../agent/checks/module.js";
import type { JsonObject } from "../../common/config/json.js";
import { ROLE_FACT } from "../../common/model/observation.js";
import { temporaryFolder } from "../support/at-end.js";
import { makeCheck, runOnce, summary } from "../support/check-context.js";
import { startRoleNode } from "../support/role-node.js";

const address = { kind: "tcp", host: "127.0.0.1", port: 1 } as const;

async function resultOf(check: HealthCheck): Promise<string> {
  const observation = await runOnce(check, 60_000);
  return `${summary(observation)} ${observation.facts?.[ROLE_FACT] ?? "-"}`;
}

test("an HTTP check takes the role from the path that passes, on the API's port", async (t) => {
  const node = await startRoleNode(t, "primary");
  const roles = { primary: "/primary", replica: "/replica?lag=1MB" };
  const options = { port: node.apiPort, roles, fresh_every: 0, expect_body: "running" };
  const check = makeCheck(t, createHttpCheck, { type: "http", address, options });

  for (const [role, expected] of [
    ["primary", "passed primary"],
    ["replica", "passed replica"],
    ["none", "failed/badStatus none"],
  ] as const) {
    node.role = role;
    assert.equal(await resultOf(check), expected);
  }
  node.role = "dead";
  assert.match(await resultOf(check), /^failed\/\w+ -$/);

  node.role = "replica";
  node.onRequest = () => void (node.role = "primary");
  assert.equal(await resultOf(check), "passed primary", "promoted between two requests");

  node.role = "replica";
  node.onRequest = () => void (node.role = "dead");
  assert.match(await resultOf(check), /^failed\/\w+ none$/, "it denied the primary role before it died");
});

test("a program states its role in a line of output, which counts only with roles", async (t) => {
  const run = (script: string, options: JsonObject = { roles: true }): Promise<string> => {
    const execChecks = { probe: { command: ["/bin/sh", "-c", script], cwd: null, env: {}, user: null } };
    const settings = { type: "exec", address, options: { command: "probe", ...options } } as const;
    return resultOf(makeCheck(t, (context) => createExecCheck({ ...context, execChecks }), settings));
  };

  assert.equal(await run("echo role=replica; echo role=primary; echo done"), "passed primary");
  assert.equal(await run("echo role=replica; exit 1"), "degraded/exitCode replica");
  assert.equal(await run("echo primary"), "failed/mismatch none");
  assert.equal(await run("echo role=master"), "failed/mismatch none");
  assert.equal(await run("echo role=none; exit 2"), "failed/exitCode none");
  assert.equal(await run("exit 2"), "failed/exitCode -");
  assert.equal(await run("echo role=primary", {}), "passed -");
});

test("a module returns its role, which counts only with roles", async (t) => {
  const path = join(await temporaryFolder(t, "duck-check-"), "role.mjs");
  await writeFile(
    path,
    "export const apiVersion = 1; export const check = { run: (_, { options }) => options };",
  );
  const run = (result: JsonObject, roles = true): Promise<string> => {
    const options = { module: "role", options: result, roles };
    const settings = { type: "module", address, options, timeoutMs: 60_000 } as const;
    return resultOf(
      makeCheck(t, (context) => createModuleCheck({ ...context, extensions: { role: path } }), settings),
    );
  };

  assert.equal(await run({ role: "primary" }), "passed primary");
  assert.equal(await run({ role: "replica", degraded: "lagging" }), "degraded/mismatch replica");
  assert.equal(await run({}), "failed/mismatch none");
  assert.equal(await run({ role: "primary" }, false), "passed -");
});
