import assert from "node:assert/strict";
import { test } from "node:test";
import { isReplaceable } from "./former-member.js";

const ELSEWHERE = { hasAddress: false, memberForMs: Infinity, rejoinAfterMs: 30_000 };
const SAME_ADDRESS = { ...ELSEWHERE, hasAddress: true };

test("a member is replaced after replace_dead_after, or sooner if its successor has its address", () => {
  assert.equal(isReplaceable({ state: "missing", silentMs: 29_000 }, ELSEWHERE), false);
  assert.equal(isReplaceable({ state: "missing", silentMs: 30_000 }, ELSEWHERE), true);
  assert.equal(isReplaceable({ state: "missing", silentMs: 500 }, SAME_ADDRESS), false);
  assert.equal(isReplaceable({ state: "missing", silentMs: 3_000 }, SAME_ADDRESS), true);
});

test("a member that responds, reports a full disk or was just admitted is not replaced", () => {
  const silent = { state: "missing", silentMs: 60_000 } as const;
  const trouble = { kind: "disk-full", message: "", hint: "", sinceMs: 0 };

  assert.equal(isReplaceable({ state: "answers", silentMs: 0 }, SAME_ADDRESS), false);
  assert.equal(isReplaceable({ ...silent, trouble }, SAME_ADDRESS), false);
  assert.equal(isReplaceable(silent, { ...ELSEWHERE, memberForMs: 1_000 }), false);
});
