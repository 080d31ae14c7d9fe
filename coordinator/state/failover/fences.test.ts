import assert from "node:assert/strict";
import { test } from "node:test";

import type { FenceOutcome, LoggedFence } from "../../../common/model/redis/fence.js";
import { reportOf, SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { compactHistory, NO_HISTORY, periodsOf } from "../availability/history.js";
import { MAX_FENCES_PER_PRIMARY } from "../bounds.js";
import { FEATURE_LEVEL, SINCE } from "../features.js";
import { primaryRecord } from "./primary.js";

const CLUSTERS = `{cache: {type: redis, failover: auto, nodes: [p:1, r:1], health_checks: [{type: info}],
  triggers: [{on: incident, do: [{type: notify, via: url, url: "http://127.0.0.1:1/"}]}]}}`;
const [P, R] = ["cache/p:1", "cache/r:1"];

function cache(level = FEATURE_LEVEL) {
  const script = new ScriptedState(CLUSTERS, level);
  script.decide(P, "healthy", { role: "primary" }).decide(R, "healthy", { role: "replica" });
  script.beginFailover("cache", null, "p:1").endFailover();
  const { state } = script;
  const earlierRuns = state.runs.size;
  return {
    script,
    report: (fromMs: number, durationMs: number, outcome: FenceOutcome, more: Partial<LoggedFence> = {}) => {
      const [node, sinceMs] = [{ cluster: "cache", addr: "p:1" }, SCRIPT_START_MS + fromMs];
      script.apply({
        type: "noteFence",
        fence: { id: "f", node, reason: "expired", sinceMs, durationMs, outcome, ...more },
      });
    },
    summary: () => {
      const { time, outages } = reportOf(state, "cache", [0, 100_000]);
      return {
        downMs: time.down,
        outages,
        events: state.events.filter(({ type }) => type.startsWith("fence.")).length,
        messages: [...state.runs.values()].slice(earlierRuns).map(({ event }) => event.type),
      };
    },
  };
}

test("a fence without coordinators counts once, whether their gap is recorded before or after it", () => {
  for (const isGapFirst of [true, false]) {
    const { script, report, summary } = cache();

    script.at(60_000);
    if (isGapFirst) script.gapSince(5_000);
    report(10_000, 20_000, "primary");
    report(10_300, 20_000, "primary");
    report(10_100, 0, "fenced");
    if (!isGapFirst) script.gapSince(5_000);

    assert.deepEqual(summary(), { downMs: 20_000, outages: 1, events: 2, messages: ["fence"] });
    assert.equal(reportOf(script.state, "cache", [0, 100_000]).time.noData, 35_000);
    assert.match(
      script.state.events.at(-1)?.message ?? "",
      /^cache: the primary p:1 was fenced at 00:00:10 UTC; writes resumed after 20(\.0)? s\. Reason: its lease expired/,
    );
  }
});

test("downtime counts even if it began before the primary's first check result", () => {
  const downMs = (fault: (script: ScriptedState) => unknown, level = FEATURE_LEVEL): number => {
    const script = new ScriptedState(CLUSTERS, level);
    script.decide(R, "healthy", { role: "replica" }).beginFailover("cache", null, "p:1").endFailover();
    fault(script.at(60_000));
    return reportOf(script.state, "cache", [0, 100_000]).time.down;
  };
  const fence = (script: ScriptedState) => {
    const [node, sinceMs] = [{ cluster: "cache", addr: "p:1" }, SCRIPT_START_MS + 10_000];
    const logged = { id: "f", node, reason: "expired", sinceMs, durationMs: 20_000, outcome: "primary" };
    script.gapSince(100).apply({ type: "noteFence", fence: logged });
  };
  const checkThenFence = (script: ScriptedState) => fence(script.decide(P, "healthy", { role: "primary" }));
  const failover = (script: ScriptedState) => script.beginFailover("cache", null, "r:1").endFailover(6_000);

  assert.deepEqual([downMs(fence), downMs(checkThenFence), downMs(failover)], [20_000, 20_000, 6_000]);
  assert.equal(downMs(checkThenFence, 21), 0, "the state must equal that of a released coordinator");
});

test("a fence that a failover ends adds no message and no downtime, whether it is reported before or after", () => {
  for (const isEarly of [true, false]) {
    const { script, report, summary } = cache();

    script.at(15_000).decide(P, "down");
    if (isEarly) report(14_000, 1_000, "fenced");
    script.beginFailover("cache", null, "r:1").at(16_000).endFailover(6_000).at(17_000);
    report(14_000, 3_000, "replica");

    assert.deepEqual(summary(), { downMs: 6_000, outages: 1, events: 2, messages: ["failover"] });
  }
});

test("a fence is downtime while it lasts, and notifies when the leader resumes the primary", () => {
  const { script, report, summary } = cache();
  script.at(12_000);
  report(10_000, 2_000, "fenced");
  assert.deepEqual(summary(), { downMs: 90_000, outages: 1, events: 1, messages: [] });

  script.at(13_000).beginFailover("cache", null, "p:1").endFailover(3_000).at(14_000);
  report(10_000, 3_200, "primary");

  assert.deepEqual(summary(), { downMs: 3_000, outages: 1, events: 2, messages: ["fence"] });
});

test("the fence of a former primary, or in a switchover, is only an event", () => {
  const { script, report, summary } = cache();
  script.at(10_000).beginFailover("cache", "p:1", "r:1").at(10_100).endFailover().at(50_000);

  report(10_050, 20, "replica", { id: "planned", reason: "external" });
  report(20_000, 30_000, "fenced", { reason: "restarted" });

  assert.deepEqual(summary(), { downMs: 0, outages: 0, events: 2, messages: [] });
});

test("a failover's outage starts before the primary is marked down, but covers no gap and no maintenance", () => {
  const downMs = (before: (script: ScriptedState) => unknown, level?: number): number => {
    const { script, summary } = cache(level);
    before(script);
    script.at(15_000).decide(P, "down").beginFailover("cache", null, "r:1").at(16_000).endFailover(6_000);
    return summary().downMs;
  };

  assert.equal(
    downMs(() => null),
    6_000,
  );
  assert.equal(
    downMs((script) => script.at(12_000).gapSince(1_000)),
    4_000,
  );
  assert.equal(
    downMs((script) => script.override(P, "maintenance").at(13_000).override(P, null)),
    3_000,
  );
  assert.equal(
    downMs(() => null, SINCE.fenceReports - 1),
    1_000,
  );
});

test("stored fences are bounded, and their downtime survives a compaction", () => {
  const { script, report } = cache();
  const { state } = script.at(100_000).gapSince(0);

  for (let count = 1; count < 100; count++) report(count * 1_000, 100, "primary", { id: String(count) });

  assert.equal(primaryRecord(state, "cache")?.fences?.length, MAX_FENCES_PER_PRIMARY);
  const compacted = compactHistory(
    state.clusterAvailability.get("cache") ?? NO_HISTORY,
    50,
    state.dataGaps,
    state.atMs,
  );
  assert.ok(periodsOf(compacted).length > 0);
  const clusterAvailability = new Map([["cache", compacted]]);
  assert.equal(reportOf({ ...state, clusterAvailability }, "cache", [0, 100_000]).time.down, 9_900);
});
