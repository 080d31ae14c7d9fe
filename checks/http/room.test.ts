import assert from "node:assert/strict";
import { test } from "node:test";
import type { Observation } from "../../common/model/observation.js";
import { hasNoRoom, onOnlyConnection, onSecondConnection, UNTRIED_ROOM } from "./room.js";

const passed: Observation = { outcome: "passed", latencyMs: 1 };
const failed = (reason: "timedOut" | "refused"): Observation => ({
  outcome: "failed",
  reason,
  detail: "",
  latencyMs: 1,
});

test("who serves a second connection only once ours is closed, three times in a row, has no room for it", () => {
  for (const reason of ["timedOut", "refused"] as const) {
    const once = onOnlyConnection(onSecondConnection(UNTRIED_ROOM, failed(reason), true), passed);
    const twice = onOnlyConnection(onSecondConnection(once, failed(reason), true), passed);
    const thrice = onOnlyConnection(onSecondConnection(twice, failed(reason), true), passed);

    assert.deepEqual([once, twice, thrice].map(hasNoRoom), [false, false, true]);
    assert.equal(hasNoRoom(onSecondConnection(once, passed, true)), false);
  }
});

test("a service whose threads are all taken is noticed later too; one that is gone, or far, is another trouble", () => {
  const proven = onSecondConnection(UNTRIED_ROOM, passed, true);

  assert.equal(onSecondConnection(proven, failed("timedOut"), true).isGivingWay, true);
  assert.equal(onSecondConnection(proven, failed("refused"), true).isGivingWay, false);
  assert.equal(onSecondConnection(proven, failed("timedOut"), false).isGivingWay, false);
  const gone = onOnlyConnection(onSecondConnection(UNTRIED_ROOM, failed("refused"), true), failed("refused"));
  assert.deepEqual(gone, UNTRIED_ROOM);
});
