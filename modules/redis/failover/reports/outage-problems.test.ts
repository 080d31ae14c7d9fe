import assert from "node:assert/strict";
import { test } from "node:test";

import { NOW_MS, aServer, aView } from "../../../../test/support/failover-views.js";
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

test("a primary that only others have seen for seconds is a warning", () => {
  const problemsAfter = (silenceMs: number) => {
    const times = { probedMs: NOW_MS - silenceMs, writableMs: NOW_MS };
    return outageProblems("cache", aView([aServer("a:1", null, times)]));
  };

  assert.deepEqual(problemsAfter(1_000), []);
  assert.match(problemsAfter(7_000)[0].message, /a:1 has failed to respond to the leader/);
});
