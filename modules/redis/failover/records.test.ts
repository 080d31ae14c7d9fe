import assert from "node:assert/strict";
import { test } from "node:test";

import { BY_AUTO_FAILOVER } from "../../../common/model/redis/failover.js";
import { someEvidence } from "../../../test/support/failover-views.js";
import { termBeyond } from "../../../coordinator/log/storage/restore-snapshot.js";
import type { EventRecord } from "../../../coordinator/state/model.js";
import type { PrimaryRecord } from "../../../coordinator/state/failover/primary.js";
import { cooldownUntilMs, mayPredateRestore } from "./records.js";

const NOW_MS = 10_000_000;

function record(to: string, agoMs: number, isDone = true): PrimaryRecord {
  const end = { atMs: NOW_MS - agoMs, isDone, note: "", pauseMs: null };
  return { id: "7", cluster: "cache", from: null, to, by: BY_AUTO_FAILOVER, beganAtMs: 0, end };
}

test("only a completed failover for a stall starts the cooldown, which does not grow", () => {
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
