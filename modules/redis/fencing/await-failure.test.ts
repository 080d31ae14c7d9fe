import assert from "node:assert/strict";
import { test } from "node:test";
import { PASSED, REFUSED, aReport } from "../../../test/support/decision-fixtures.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { awaitFailure } from "./await-failure.js";

const node = { cluster: "cache", addr: "a:1" };

/** Whether the wait has ended `afterMs` after the schedule got this report. */
async function hasEnded(report, afterMs = 100): Promise<boolean> {
  const clock = new VirtualClock();
  const checks = [{ id: report.check, fall: 3 }];
  let isResolved = false;
  void awaitFailure({ latest: () => [report] }, { node, checks }, clock).then(() => (isResolved = true));
  await clock.advance(afterMs);
  return isResolved;
}

test("a stopping agent stays until a check shows that this server has exited or is down", async () => {
  const exited = { consecutive: 1, hasProcessExited: true };

  assert.equal(await hasEnded(aReport(node, PASSED, 0, { consecutive: 5 })), false);
  assert.equal(await hasEnded(aReport(node, REFUSED, 0, { consecutive: 2 })), false);
  assert.equal(await hasEnded(aReport({ ...node, addr: "b:1" }, REFUSED, 0, exited)), false);
  assert.equal(await hasEnded(aReport(node, REFUSED, 0, { consecutive: 3 })), true);
  assert.equal(await hasEnded(aReport(node, REFUSED, 0, exited)), true);
});

test("a check that keeps passing does not keep the agent from stopping", async () => {
  assert.equal(await hasEnded(aReport(node, PASSED, 0), 1_900), false);
  assert.equal(await hasEnded(aReport(node, PASSED, 0), 2_100), true);
});
