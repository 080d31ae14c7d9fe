import assert from "node:assert/strict";
import { test } from "node:test";

import { aServer, aView } from "../../../../test/support/failover-views.js";
import { outageProblems } from "./problems.js";

test("a primary is said to accept no writes only if the leader has seen that", () => {
  const messageFor = (primary: ReturnType<typeof aServer>): string =>
    outageProblems("cache", aView([primary]))[0]?.message ?? "";

  assert.match(messageFor(aServer("a:1", { role: "replica" })), /a:1 accepts no writes/);
  assert.match(messageFor(aServer("a:1", { role: "fenced" })), /a:1 is fenced and rejects writes/);
  assert.match(
    messageFor(aServer("a:1", null, { failure: { kind: "silent", message: "WRONGPASS" } })),
    /cannot confirm .*WRONGPASS/,
  );
});

test("a doubt about who reaches the primary does not hide that it is fenced", () => {
  const problemOf = (role: "primary" | "fenced") =>
    outageProblems("cache", aView([aServer("a:1", { role, activeReplicas: 0 }, { mayBeIsolated: true })]))[0];

  assert.match(problemOf("primary").message, /other hosts reach the primary a:1/);
  assert.match(problemOf("fenced").message, /a:1 is fenced and rejects writes/);
  assert.notEqual(problemOf("fenced").severity, "warning");
});
