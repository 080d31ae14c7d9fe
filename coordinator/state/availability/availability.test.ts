import assert from "node:assert/strict";
import { test } from "node:test";

import { DAY_MS } from "../../../common/text/duration.js";
import { longTest } from "../../../test/support/effort.js";
import { fc, runs } from "../../../test/support/properties.js";
import { reportOf, SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import type { LogEntry } from "../../log/replicated-log.js";
import {
  MAX_AVAILABILITY_SIZE,
  MAX_DATA_GAPS,
  OWN_AVAILABILITY_SIZE,
  SHARED_AVAILABILITY_SIZE,
} from "../bounds.js";
import { SINCE } from "../features.js";
import { previewCommand, StateMachine } from "../machine.js";
import { compactHistory, historySize, latestStatus, NO_HISTORY, withStatus } from "./history.js";
import type { StoredStatus } from "./history.js";
import type { AvailabilityStatus } from "./status.js";

const [SECOND, MINUTE, HOUR] = [1_000, 60_000, 3_600_000];
const day = (days: number, hours = 0): number => days * DAY_MS + hours * HOUR;
const MONTH = [0, day(30)] as const;

const WEB = "web: {type: tcp, nodes: [a:1, b:1], health_checks: [{type: tcp}]}";
const redis = (failover: string): string =>
  `cache: {type: redis, failover: "${failover}", nodes: [p:1, r:1], health_checks: [{type: info}]}`;
const [A, B, P, R] = ["web/a:1", "web/b:1", "cache/p:1", "cache/r:1"];
const PRIMARY = { role: "primary", standby: "" } as const;
const REPLICA = { role: "replica", standby: "a replica" } as const;

test("an ejection is downtime of the node and degrades its cluster, unless the node stays in rotation", () => {
  const script = new ScriptedState(`{${WEB.replace("nodes:", "policy: {eject_outliers: true}, nodes:")}}`);
  const note = (atMs: number, phase: "reported" | "ejected" | "trial"): void => {
    const { addr, epoch, cutIndex } = script.state.nodes.get(A) ?? assert.fail();
    const failures = {
      phase,
      requests: 9,
      failed: 9,
      peers: { requests: 9, failed: 0 },
      windowMs: SECOND,
      ejections: 1,
    };
    script
      .at(atMs)
      .apply({ type: "noteRequests", cluster: "web", findings: [{ addr, epoch, cutIndex, failures }] });
  };
  script.decide([A, B], "healthy");

  note(MINUTE, "reported");
  note(2 * MINUTE, "ejected");
  note(3 * MINUTE, "trial");
  note(4 * MINUTE, "ejected");
  script.at(5 * MINUTE).override(B, "maintenance");

  const node = reportOf(script.state, A, [0, 10 * MINUTE]);
  const cluster = reportOf(script.state, "web", [0, 10 * MINUTE]);
  assert.deepEqual([node.percent, node.outages], [80, 2]);
  assert.deepEqual([cluster.percent, cluster.time.degraded], [100, 2 * MINUTE]);
});

test("a month of outages, failovers, maintenance and gaps gives the expected figures, also after a replay and a snapshot", () => {
  const log: LogEntry[] = [];
  const script = new ScriptedState(
    `{${WEB}, ${redis("auto")}}`,
    SINCE.availability - 1,
    (entry) => void log.push(entry),
  );
  script.decide([A, B], "healthy").decide(P, "healthy", PRIMARY).decide(R, "healthy", REPLICA);
  script.beginFailover("cache", null, "p:1").endFailover();
  assert.equal(script.state.nodeAvailability.size + script.state.clusterAvailability.size, 0);
  script.at(day(1)).apply({ type: "raiseFeatureLevel", level: SINCE.availability, version: "test" });
  script.at(day(2)).decide(A, "down").at(day(2, 2)).decide(A, "healthy");
  script
    .at(day(3))
    .decide(P, "down")
    .at(day(3) + 2 * SECOND)
    .beginFailover("cache", null, "r:1");
  script
    .at(day(3) + 3 * SECOND)
    .endFailover(4_500)
    .at(day(3) + 4 * SECOND)
    .decide(R, "healthy", PRIMARY);
  script.at(day(3, 1)).decide(P, "healthy", REPLICA);
  script.at(day(5)).decide(A, "down").at(day(5, 1)).decide(B, "down");
  script.at(day(5, 1.5)).decide(B, "healthy").at(day(5, 3)).decide(A, "healthy");
  script.at(day(8)).override(B, "maintenance").at(day(8, 1)).decide(B, "down");
  script.at(day(8, 2)).decide(B, "healthy").at(day(8, 4)).override(B, null);
  script
    .at(day(10))
    .override(A, "drain")
    .override(B, "disabled")
    .at(day(10, 1))
    .override(A, null)
    .override(B, null);
  script
    .at(day(12))
    .decide(A, "down")
    .at(day(12, 7))
    .gapSince(day(12, 1))
    .at(day(12, 8))
    .decide(A, "healthy");
  script.at(day(15)).decide(B, "degraded").at(day(15, 5)).decide(B, "healthy");
  script
    .at(day(18))
    .beginFailover("cache", "r:1", "p:1")
    .at(day(18) + 100)
    .endFailover(40);
  script
    .at(day(18) + 200)
    .decide(P, "healthy", PRIMARY)
    .decide(R, "healthy", REPLICA);
  script.at(day(20)).decide(B, "unknown").at(day(20, 3)).decide(B, "healthy");

  // Every row has no data for the first day and for the 6 hours of the gap.
  const expected = {
    [A]: { hours: [682, 0, 2 + 3 + 2, 1, 30], outages: 3, mttrMs: (7 * HOUR) / 3 },
    [B]: { hours: [676.5, 5, 0.5, 4 + 1, 30 + 3], outages: 1, mttrMs: HOUR / 2 },
    web: { hours: [677, 2 + 2.5 + 2 + 5, 0.5, 1, 30], outages: 1, mttrMs: HOUR / 2 },
    [P]: { hours: [689, 0, 1, 0, 30], outages: 1, mttrMs: HOUR },
    [R]: { hours: [690, 0, 0, 0, 30], outages: 0, mttrMs: null },
  };
  const replayed = new StateMachine();
  for (const entry of log) replayed.apply(entry);
  for (const { view } of [script.machine, replayed, restoreMachine(snapshotOf(script.machine))]) {
    for (const [key, figures] of Object.entries(expected)) {
      const { time, outages, mttrMs } = reportOf(view, key, MONTH);
      assert.deepEqual(
        { key, hours: Object.values(time).map((ms) => ms / HOUR), outages, mttrMs },
        { key, ...figures },
      );
    }
    assert.equal(reportOf(view, A, MONTH).percent?.toFixed(6), "98.984035");
    assert.equal(reportOf(view, "web", MONTH).percent?.toFixed(6), "99.927431");
    const { time, outages, mttrMs } = reportOf(view, "cache", MONTH);
    assert.deepEqual(
      { ...time, outages, mttrMs },
      {
        healthy: 689 * HOUR - 40,
        degraded: HOUR - 3_000,
        down: 3_040,
        maintenance: 0,
        noData: 30 * HOUR,
        outages: 1,
        mttrMs: 3_000,
      },
    );
    const daily = reportOf(view, A, MONTH, 30).buckets.flatMap(({ down }, at) =>
      down === 0 ? [] : [[at, down / HOUR]],
    );
    assert.deepEqual(daily, [
      [2, 2],
      [5, 3],
      [12, 2],
    ]);
  }
});

test("a node's figures equal those of a model that stores every minute", () => {
  const action = fc.constantFrom(
    "healthy",
    "degraded",
    "down",
    "down",
    "unknown",
    "maintenance",
    "spare",
    "enable",
    "gap",
  );
  const steps = fc.array(fc.tuple(action, fc.nat(6)), { maxLength: 40, size: "max" });
  const property = fc.property(steps, fc.nat(60), fc.integer({ min: 1, max: 90 }), (all, from, length) => {
    const script = new ScriptedState(`{${WEB}}`);
    const minutes: AvailabilityStatus[] = [];
    let [health, isPlanned]: [AvailabilityStatus, boolean] = ["noData", false];
    /** The committed status of each minute, regardless of gaps. */
    const committed: AvailabilityStatus[] = [];
    for (const [kind, duration] of [...all, ["enable", 150] as const]) {
      const nowMs = minutes.length * MINUTE;
      script.at(nowMs);
      if (kind === "gap") script.at(nowMs + duration * MINUTE).gapSince(nowMs);
      else if (kind === "maintenance" || kind === "spare" || kind === "enable") {
        script.override(A, kind === "enable" ? null : kind);
        isPlanned = kind === "maintenance";
      } else {
        if (script.state.nodes.get(A)?.state !== kind) script.decide(A, kind);
        health = kind === "unknown" ? "noData" : kind;
      }
      for (let minute = 0; minute < duration; minute++) {
        committed.push(isPlanned ? "maintenance" : health);
        minutes.push(kind === "gap" ? "noData" : isPlanned ? "maintenance" : health);
      }
    }
    const until = from + length;
    const outages: { start: number; end: number; downMs: number }[] = [];
    for (const [minute, status] of committed.entries()) {
      if (status === "down" && outages.at(-1)?.end !== Infinity)
        outages.push({ start: minute, end: Infinity, downMs: 0 });
      const open = outages.find(({ end }) => end === Infinity);
      if (open !== undefined && minutes[minute] === "down") open.downMs += MINUTE;
      if (open !== undefined && status !== "down" && status !== "noData") open.end = minute;
    }
    const ended = outages.filter(({ end }) => end > from && end <= until);

    const report = reportOf(script.state, A, [from * MINUTE, until * MINUTE], length);

    const period = minutes.slice(from, until);
    for (const [status, ms] of Object.entries(report.time))
      assert.equal(ms, period.filter((each) => each === status).length * MINUTE, status);
    assert.ok(period.every((status, at) => report.buckets[at]?.[status] === MINUTE));
    assert.equal(report.outages, outages.filter(({ start, end }) => start < until && end > from).length);
    const recoveryMs = ended.reduce((sum, { downMs }) => sum + downMs, 0);
    assert.equal(report.mttrMs, ended.length === 0 ? null : Math.round(recoveryMs / ended.length));
  });
  fc.assert(property, runs(100));
});

const CLUSTER_CASES: readonly (readonly [string, AvailabilityStatus, (web: ScriptedState) => unknown])[] = [
  ["one node is unknown", "healthy", (web) => web.decide(A, "unknown")],
  ["all nodes are unknown", "noData", (web) => web.decide([A, B], "unknown")],
  [
    "one node is down, and the other is unknown but in rotation",
    "noData",
    (web) => web.decide(A, "down").decide(B, "unknown"),
  ],
  [
    "all nodes that get traffic are down, and another was down before it became unknown",
    "down",
    (web) => web.decide([A, B], "down", { isConclusive: true }).decide(B, "unknown"),
  ],
  ["panic mode keeps down nodes in rotation", "down", (web) => web.decide([A, B], "down")],
  [
    "one node is in maintenance, and the other is down",
    "down",
    (web) => web.override(A, "maintenance").decide(B, "down"),
  ],
  ["the only healthy node is a spare", "down", (web) => web.override(A, "spare").decide(B, "down")],
  ["a spare is down", "degraded", (web) => web.override(A, "spare").decide(A, "down")],
  ["it has no nodes", "noData", (web) => web.configure(`{${WEB.replace("a:1, b:1", "")}}`)],
];
for (const [title, status, change] of CLUSTER_CASES)
  test(`a cluster counts as ${status} if ${title}`, () => {
    const script = new ScriptedState(`{${WEB}}`).decide([A, B], "healthy");

    change(script.at(HOUR));

    assert.equal(statusOf(script, "web"), status);
  });

for (const failover of ["auto", "manual", "off"])
  test(`a Redis cluster with failover: ${failover} is available only while its primary is`, () => {
    const script = new ScriptedState(`{${redis(failover)}}`);
    const statuses: StoredStatus[] = [];
    const note = (changed: ScriptedState): unknown => statuses.push(statusOf(changed, "cache"));

    note(script.decide(R, "healthy", REPLICA));
    note(script.decide(P, "healthy", PRIMARY));
    if (failover === "auto") script.beginFailover("cache", null, "p:1").endFailover();
    note(script.decide(P, "degraded"));
    note(script.decide(P, "unknown"));
    note(script.decide(P, "down"));
    note(script.override(P, "maintenance"));
    note(script.override(P, null).decide(R, "healthy", PRIMARY));

    const afterManualPromotion = failover === "auto" ? "down" : "degraded";
    assert.deepEqual(statuses, [
      "noData",
      "healthy",
      "degraded",
      "noData",
      "down",
      "maintenance",
      afterManualPromotion,
    ]);
  });

test("a failover counts as downtime until it ends, even if the old primary passes its checks again", () => {
  const script = new ScriptedState(`{${redis("auto")}}`)
    .decide(P, "healthy", PRIMARY)
    .decide(R, "healthy", REPLICA);
  script.beginFailover("cache", null, "p:1").endFailover();

  script.at(10_000).decide(P, "down").beginFailover("cache", null, "r:1").at(11_000).decide(P, "healthy");
  script.at(15_000).endFailover();

  assert.equal(reportOf(script.state, "cache", [0, MINUTE]).time.down, 5_000);
});

test("a switchover's write pause is downtime but no outage, also if a check sees the demotion before the end", () => {
  for (const isDemotionSeen of [false, true]) {
    const script = new ScriptedState(`{${redis("auto")}}`)
      .decide(P, "healthy", PRIMARY)
      .decide(R, "healthy", REPLICA);
    script.beginFailover("cache", null, "p:1").endFailover();

    script.at(10_000).beginFailover("cache", "p:1", "r:1");
    if (isDemotionSeen) script.at(10_060).decide(P, "healthy", REPLICA);
    script.at(10_100).endFailover(40);

    const { time, outages, mttrMs } = reportOf(script.state, "cache", [0, MINUTE]);
    assert.deepEqual([time.down, outages, mttrMs], [40, 0, null]);
  }
});

test("Redis servers without replication are available while one of them is", () => {
  const script = new ScriptedState(`{${redis("off")}}`).decide([P, R], "healthy", PRIMARY);

  assert.equal(statusOf(script.decide(P, "down"), "cache"), "degraded");
  assert.equal(statusOf(script.decide(R, "down").override(P, "maintenance"), "cache"), "down");
});

test("a removed node or cluster leaves no history, and starts without one if it returns", () => {
  const script = new ScriptedState(`{${WEB}, ${redis("off")}}`).decide([A, B, P], "down");

  script.at(HOUR).configure(`{${WEB.replace("a:1, ", "")}, ${redis("off").replace("p:1, r:1", "")}}`);
  script.at(2 * HOUR).configure(`{${WEB}}`);

  assert.deepEqual(
    [...script.state.nodeAvailability.keys(), ...script.state.clusterAvailability.keys()],
    [B, "web"],
  );
  assert.equal(reportOf(script.state, A, MONTH).time.noData, day(30));
});

test("a preview changes no history", () => {
  const script = new ScriptedState(`{${WEB}}`).decide([A, B], "healthy").at(HOUR).gapSince(MINUTE);
  const before = snapshotOf(script.machine);

  const overlay = { kind: "drain", reason: "", untilMs: null } as const;
  const preview = previewCommand(script.state, {
    type: "setOverlay",
    node: { cluster: "web", addr: "a:1" },
    overlay,
  });

  assert.equal(latestStatus(preview.nodeAvailability.get(A) ?? NO_HISTORY), "maintenance");
  assert.deepEqual(snapshotOf(script.machine), before);
});

test("history older than 90 days is dropped, and an outage that began earlier keeps its length", () => {
  const script = new ScriptedState(`{${WEB}}`);
  for (let at = 0; at < 20; at++) script.at(day(at)).decide(A, at % 2 === 0 ? "healthy" : "down");

  script.at(day(21)).decide(A, "unknown").at(day(22)).decide(A, "down").at(day(150)).decide(A, "healthy");

  assert.equal(script.state.nodeAvailability.get(A)?.changes.length, 2);
  const { time, outages, mttrMs } = reportOf(script.state, A, [0, day(151)]);
  assert.deepEqual(
    [time.noData, time.down, time.healthy, outages, mttrMs],
    [day(61), day(89), day(1), 1, day(130)],
  );
});

longTest("a flapping node has a bounded history with exact totals, and its recent past stays exact", () => {
  const script = new ScriptedState(`{${WEB}}`);
  // The node is down for the first minute of every 10. The coordinators are stopped for 5 healthy minutes a day.
  for (let atMs = 0; atMs < day(30); atMs += 10 * MINUTE) {
    script
      .at(atMs)
      .decide(A, "down")
      .at(atMs + MINUTE)
      .decide(A, "healthy");
    if (atMs % DAY_MS === 0) script.at(atMs + 7 * MINUTE).gapSince(atMs + 2 * MINUTE);
  }

  const record = script.state.nodeAvailability.get(A) ?? NO_HISTORY;
  assert.ok(record.totals.length > 0 && historySize(record) <= MAX_AVAILABILITY_SIZE);
  const smallest = compactHistory(record, OWN_AVAILABILITY_SIZE, script.state.dataGaps, script.state.atMs);
  assert.ok(historySize(smallest) <= OWN_AVAILABILITY_SIZE);
  for (const state of [script.state, { ...script.state, nodeAvailability: new Map([[A, smallest]]) }]) {
    const { time, outages, mttrMs, buckets } = reportOf(state, A, MONTH, 30);
    assert.deepEqual([time.down, time.noData, outages, mttrMs], [day(3), 150 * MINUTE, 4_320, MINUTE]);
    assert.equal(buckets.length, 30);
    assert.ok(buckets.every(({ down }) => Math.abs(down - day(0.1)) < 2 * MINUTE));
    assert.ok(buckets.every(({ noData }) => Math.abs(noData - 5 * MINUTE) <= 1));
    assert.equal(reportOf(state, A, [day(30, -1) + 30 * SECOND, day(30)]).time.down, 5.5 * MINUTE);
  }
});

longTest(
  "when the shared space is used up, long histories shrink, alike on a coordinator that loaded a snapshot",
  () => {
    const addrs = Array.from({ length: 60 }, (_, at) => `n${at}:1`);
    const keys = addrs.map((addr) => `web/${addr}`);
    const log: LogEntry[] = [];
    const script = new ScriptedState(
      `{${WEB.replace("a:1, b:1", addrs.join())}}`,
      undefined,
      (entry) => void log.push(entry),
    );
    let long = NO_HISTORY;
    for (let at = 0; at < 3_440; at++)
      long = withStatus(long, at % 2 === 0 ? "down" : "healthy", SCRIPT_START_MS + at * MINUTE);
    Object.assign(script.state, { nodeAvailability: new Map(keys.map((key) => [key, long])) });
    const flap = (from: number, until: number): void => {
      for (let at = from; at < until; at++)
        script.at(at * MINUTE).decide(keys, at % 2 === 0 ? "down" : "healthy");
    };

    flap(3_440, 3_450);
    const restored = restoreMachine(snapshotOf(script.machine));
    flap(3_450, 3_600);
    for (const entry of log.slice(restored.view.index)) restored.apply(entry);

    const size = [...script.state.nodeAvailability.values()].reduce(
      (sum, record) => sum + historySize(record),
      0,
    );
    assert.ok(size <= SHARED_AVAILABILITY_SIZE + keys.length * OWN_AVAILABILITY_SIZE, `${size} numbers`);
    assert.deepEqual(restored.view.nodeAvailability, script.state.nodeAvailability);
    for (const key of keys)
      assert.equal(reportOf(script.state, key, [0, 3_600 * MINUTE]).time.down, 1_800 * MINUTE);
  },
);

test("too many gaps are merged, so that none of them becomes healthy time", () => {
  const script = new ScriptedState(`{${WEB}}`).decide(A, "healthy");

  for (let at = 1; at <= MAX_DATA_GAPS + 10; at++) script.at(at * MINUTE).gapSince(at * MINUTE - 20 * SECOND);

  assert.equal(script.state.dataGaps.length, MAX_DATA_GAPS);
  assert.equal(reportOf(script.state, A, MONTH).time.noData, ((MAX_DATA_GAPS + 10) * 20 + 10 * 40) * SECOND);
});

function statusOf({ state }: ScriptedState, cluster: string): StoredStatus {
  return latestStatus(state.clusterAvailability.get(cluster) ?? NO_HISTORY);
}
