import assert from "node:assert/strict";
import { test } from "node:test";
import type { Observation } from "../../../common/model/observation.js";
import {
  blocksOtherClients,
  onOnlyConnection,
  onSecondConnection,
  UNTESTED_CAPACITY,
} from "./connection-capacity.js";

const passed: Observation = { outcome: "passed", latencyMs: 1 };
const failed = (reason: "timedOut" | "refused"): Observation => ({
  outcome: "failed",
  reason,
  detail: "",
  latencyMs: 1,
});

test("a service counts as blocked after closing our connection helps three times in a row", () => {
  for (const reason of ["timedOut", "refused"] as const) {
    const once = onOnlyConnection(onSecondConnection(UNTESTED_CAPACITY, failed(reason), true), passed);
    const twice = onOnlyConnection(onSecondConnection(once, failed(reason), true), passed);
    const thrice = onOnlyConnection(onSecondConnection(twice, failed(reason), true), passed);

    assert.deepEqual([once, twice, thrice].map(blocksOtherClients), [false, false, true]);
    assert.equal(blocksOtherClients(onSecondConnection(once, passed, true)), false);
  }
});

test("a response timeout restarts the test of a proven service, but a refusal or a connect timeout does not", () => {
  const proven = onSecondConnection(UNTESTED_CAPACITY, passed, true);

  assert.equal(onSecondConnection(proven, failed("timedOut"), true).isYielding, true);
  assert.equal(onSecondConnection(proven, failed("refused"), true).isYielding, false);
  assert.equal(onSecondConnection(proven, failed("timedOut"), false).isYielding, false);
  const gone = onOnlyConnection(
    onSecondConnection(UNTESTED_CAPACITY, failed("refused"), true),
    failed("refused"),
  );
  assert.deepEqual(gone, UNTESTED_CAPACITY);
});
