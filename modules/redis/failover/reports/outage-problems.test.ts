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
