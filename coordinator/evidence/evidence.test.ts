import assert from "node:assert/strict";
import { test } from "node:test";

import type { Facts } from "../../common/model/observation.js";
import { PASSED, TIMED_OUT, aCheck, aNode, aReport } from "../../test/support/decision-fixtures.js";
import { roleOf } from "../cluster-types/reported-role.js";
import { chooseNodeIp, toEvidence } from "./evidence.js";
import type { Evidence, ObserverRole } from "./evidence.js";
import { factsOf, warningsOf } from "../decide/explain.js";
import { ReportStore } from "./report-store.js";

/** Evidence from observers, each with the IP address that it resolved the node's name to. */
function seenAt(
  ...reports: readonly (readonly [ObserverRole, string, "answered" | "silent"])[]
): readonly Evidence[] {
  const knowledge = new ReportStore();
  return reports.flatMap(([role, ip, answer], at) => {
    const observer = `a${at}`;
    knowledge.onConnected(observer, "boot", 0);
    const observation = { ...(answer === "answered" ? PASSED : TIMED_OUT), facts: { ip } };
    knowledge.receive(observer, aReport(aNode(1), observation, 1_000));
    const history = knowledge.of("web/10.0.0.1:80").get(observer)?.get("http");
    return history === undefined
      ? []
      : [toEvidence({ observer, role, history }, aCheck(), knowledge.observer(observer), 1_100)];
  });
}

test("a node keeps its IP address while that responds, then moves to one that does", () => {
  const both = seenAt(["peer", "10.0.0.7", "answered"], ["own", "10.0.0.8", "answered"]);
  const moved = seenAt(["peer", "10.0.0.7", "silent"], ["own", "10.0.0.8", "answered"]);

  assert.equal(chooseNodeIp(both, "10.0.0.7"), "10.0.0.7");
  assert.equal(chooseNodeIp(moved, "10.0.0.7"), "10.0.0.8");
  assert.equal(chooseNodeIp(seenAt(["own", "10.0.0.8", "silent"]), "10.0.0.7"), "10.0.0.7");
  assert.equal(chooseNodeIp([], undefined), undefined);
});

test("a loopback address is chosen only if no other address responds", () => {
  const evidence = seenAt(["local", "127.0.1.1", "answered"], ["own", "10.0.0.8", "answered"]);

  assert.equal(chooseNodeIp(evidence, undefined), "10.0.0.8");
  assert.equal(chooseNodeIp(evidence, "127.0.1.1"), "10.0.0.8");
  assert.equal(chooseNodeIp(seenAt(["local", "127.0.1.1", "answered"]), undefined), "127.0.1.1");
});

test("a stale report does not override current evidence from another observer", () => {
  const seen = (role: ObserverRole, facts: Facts, warning: string, nowMs: number): Evidence => {
    const knowledge = new ReportStore();
    knowledge.onConnected("a1", "boot", 0);
    knowledge.receive(
      "a1",
      aReport(aNode(1), { outcome: "passed", latencyMs: 1, facts, warnings: [warning] }, 1_000),
    );
    const history = knowledge.of("web/10.0.0.1:80").get("a1")?.get("http");
    assert.ok(history !== undefined);
    return toEvidence({ observer: "a1", role, history }, aCheck(), knowledge.observer("a1"), nowMs);
  };
  const past = seen("local", { role: "replica", primary: "10.0.0.2:80" }, "it has an old password", 600_000);
  const now = seen("own", { role: "primary" }, "its disk is almost full", 1_100);

  assert.equal(roleOf([past, now]).role, "primary");
  assert.deepEqual(factsOf([past, now]), { role: "primary" });
  assert.deepEqual(warningsOf([past, now]), ["its disk is almost full"]);
  assert.deepEqual(warningsOf([past]), ["it has an old password"]);
});
