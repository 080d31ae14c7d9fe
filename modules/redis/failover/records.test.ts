import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { StateMachine } from "../../../coordinator/state/machine.js";
import { BY_AUTO_FAILOVER } from "../../../common/model/redis/failover.js";
import { someEvidence } from "../../../test/support/failover-views.js";
import { termBeyond } from "../../../coordinator/log/storage/restore-snapshot.js";
import type { EventRecord } from "../../../coordinator/state/model.js";
import type { PrimaryRecord } from "../../../coordinator/state/failover/primary.js";
import { cooldownUntilMs, mayPredateRestore, recordElsewhere } from "./records.js";

const NOW_MS = 10_000_000;

function record(to: string, agoMs: number, isDone = true): PrimaryRecord {
  const end = { atMs: NOW_MS - agoMs, isDone, note: "", pauseMs: null };
  return { id: "7", cluster: "cache", from: null, to, by: BY_AUTO_FAILOVER, beganAtMs: 0, end };
}

test("only a completed change of a primary that could not save starts the cooldown, which does not grow", () => {
  const stall = (agoMs: number, isDone = true) => ({
    ...record("a", agoMs, isDone),
    isForStall: true as const,
  });

  assert.equal(cooldownUntilMs([stall(100_000), stall(30_000)]), NOW_MS + 30_000);
  assert.equal(cooldownUntilMs([stall(30_000, false), record("b", 10_000)]), 0);
});

test("a restore is noticed until a leader has confirmed the primary, also for a record without evidence", () => {
  const events = [{ index: 7, term: 3 }] as EventRecord[];
  const confirmed = (term: number): PrimaryRecord => ({
    ...record("a", 0),
    replication: someEvidence({ term }),
  });
  const restored = { term: termBeyond(5) + 1, events };

  assert.equal(mayPredateRestore({ term: 900, events }, confirmed(3)), false);
  assert.equal(mayPredateRestore(restored, confirmed(3)), true);
  assert.equal(mayPredateRestore(restored, record("a", 0)), true);
  assert.equal(mayPredateRestore(restored, confirmed(restored.term)), false);
});

for (const [what, clusters] of [
  ["its cluster is removed", { orders: ["b:1"] }],
  ["it leaves its cluster", { cache: ["a:1"], orders: ["b:1"] }],
] as const)
  test(`a replica that no evidence lists still leads to its primary after ${what}`, () => {
    const machine = new StateMachine();
    const apply = (command) => {
      const payload = encodeCommand({ atMs: 1_000, by: "test", command });
      assert.ok(machine.apply({ index: machine.view.index + 1, term: 1, payload }).result.isAccepted);
    };
    const configure = (nodesByCluster) => {
      const entries = Object.entries(nodesByCluster).map(([name, nodes]) => [
        name,
        { type: "redis", failover: "auto", nodes, health_checks: [{ type: "info" }] },
      ]);
      const yaml = JSON.stringify({ clusters: Object.fromEntries(entries) });
      const config = parseConfigText(yaml, "test.yaml", {}).replicated;
      apply({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
    };
    apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
    configure({ cache: ["a:1", "b:1"] });
    apply({ type: "beginFailover", cluster: "cache", from: null, to: "a:1" });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: true, note: "", pauseMs: null });

    configure({ ...clusters, unrelated: ["c:1"] });

    assert.equal(recordElsewhere(machine.view, "orders")?.to, "a:1");
    assert.equal(recordElsewhere(machine.view, "unrelated"), undefined);
  });
