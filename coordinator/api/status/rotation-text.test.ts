import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeRecord } from "../../state/model.js";
import { rotationReasonText } from "./rotation-text.js";

test("a former primary that is down is not said to report the primary role", () => {
  const reasonFor = (state: NodeRecord["state"]) =>
    rotationReasonText(
      { state, standby: "", rotation: { place: "out", rule: "standby", sinceMs: 0 } } as NodeRecord,
      {} as Parameters<typeof rotationReasonText>[1],
    );

  assert.match(reasonFor("healthy"), /^it reports the primary role/);
  assert.equal(reasonFor("down"), "");
});
