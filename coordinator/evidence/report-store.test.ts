import assert from "node:assert/strict";
import { test } from "node:test";
import { freshnessMs } from "../../common/model/assignment.js";
import {
  IMPAIRED,
  PASSED,
  REFUSED,
  TIMED_OUT,
  aCheck,
  aNode,
  aReport,
} from "../../test/support/decision-fixtures.js";
import { overdueMs, toEvidence } from "./evidence.js";
import { ReportStore } from "./report-store.js";
import type { CheckHistory } from "./report-store.js";

const NODE = aNode(1);
const KEY = "web/10.0.0.1:80";

function setUp(): { knowledge: ReportStore; history: () => CheckHistory } {
  const store = new ReportStore();
  store.onConnected("a1", "boot1", 0);
  const history = (): CheckHistory => {
    const found = store.of(KEY).get("a1")?.get("http");
    assert.ok(found);
    return found;
  };
  return { knowledge: store, history };
}

test("a streak of responses starts at its first report, and a failure starts a new streak", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, PASSED, 1_000));
  store.receive("a1", aReport(NODE, PASSED, 2_000, { consecutive: 2 }));
  assert.equal(history().sinceMs, 1_000);
  assert.equal(history().sameOutcome, 2);

  store.receive("a1", aReport(NODE, TIMED_OUT, 3_000));
  assert.equal(history().sinceMs, 3_000);
});

test("passed and degraded form one streak of responses, but are counted separately", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, PASSED, 1_000, { consecutive: 40 }));
  assert.equal(history().sameOutcome, 40);
  store.receive("a1", aReport(NODE, IMPAIRED, 2_000, { consecutive: 41 }));

  assert.equal(history().sinceMs, 1_000);
  assert.equal(history().sameOutcome, 1);
});

test("a report older than the stored one is ignored", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, PASSED, 2_000));
  const isNews = store.receive("a1", aReport(NODE, TIMED_OUT, 1_000));

  assert.equal(isNews, false);
  assert.equal(history().report.observation.outcome, "passed");
});

test("a process exit is remembered until the node responds, even if later reports omit it", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, REFUSED, 1_000, { hasProcessExited: true, refusals: 1 }));
  store.receive("a1", aReport(NODE, REFUSED, 2_000, { consecutive: 2, refusals: 2 }));
  assert.equal(history().exitedAtMs, 1_000);
  assert.equal(history().refusedSinceMs, 1_000);

  store.receive("a1", aReport(NODE, PASSED, 3_000));
  assert.equal(history().exitedAtMs, null);
  assert.equal(history().refusedSinceMs, null);
});

test("an early warning is recorded but does not replace the last observation", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, PASSED, 1_000));
  store.receive("a1", aReport(NODE, TIMED_OUT, 2_000, { isDoubt: true }));

  assert.equal(history().report.observation.outcome, "passed");
  assert.equal(store.overdueAtMs(KEY), 2_000);
});

test("after an agent restarts, its old report does not count until it sends a new one", () => {
  const { knowledge: store, history } = setUp();
  store.receive("a1", aReport(NODE, PASSED, 1_000, { consecutive: 9 }));

  store.onDisconnected("a1", 1_500);
  store.onConnected("a1", "boot2", 2_000);
  const status = (): string =>
    toEvidence({ observer: "a1", role: "local", history: history() }, aCheck(), store.observer("a1"), 2_100)
      .status;
  assert.equal(status(), "unverified");

  store.receive("a1", aReport(NODE, PASSED, 2_050));
  assert.equal(status(), "settling");
  assert.equal(history().sameOutcome, 1);
});

test("a reconnect with the same boot ID keeps reports verified", () => {
  const { knowledge: store, history } = setUp();
  store.receive("a1", aReport(NODE, PASSED, 1_000, { consecutive: 9 }));

  store.onDisconnected("a1", 1_500);
  store.onConnected("a1", "boot1", 2_000);

  assert.equal(history().isVerified, true);
});

test("a report without facts keeps the previous facts", () => {
  const { knowledge: store, history } = setUp();

  store.receive("a1", aReport(NODE, { ...PASSED, facts: { role: "master" } }, 1_000));
  store.receive("a1", aReport(NODE, PASSED, 2_000, { consecutive: 2 }));

  assert.deepEqual(history().facts, { role: "master" });
});

test("a report stays fresh for three intervals, at least five seconds, and longer under overload", () => {
  assert.equal(freshnessMs(aCheck(), 0), 6_000);
  assert.equal(freshnessMs(aCheck({ everyMs: 100, timeoutMs: 100 }), 0), 5_000);
  assert.equal(freshnessMs(aCheck(), 1), 12_000);
  assert.equal(overdueMs(aCheck(), 0), 3_000);
});

test("old reports are dropped, except for the newest one on a node", () => {
  const { knowledge: store } = setUp();
  const observers = (): readonly string[] => [...store.of(KEY).keys()];
  store.receive("a1", aReport(NODE, PASSED, 1_000));
  store.receive("a2", aReport(NODE, PASSED, 2_000));
  store.receive("a3", aReport(NODE, PASSED, 3_000));

  store.forgetBefore(KEY, 2_000);
  const some = observers();
  store.forgetBefore(KEY, 9_000);

  assert.deepEqual([some, observers()], [["a2", "a3"], ["a3"]]);
});
