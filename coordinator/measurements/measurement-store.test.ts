import assert from "node:assert/strict";
import { test } from "node:test";
import { timestampMs } from "@bufbuild/protobuf/wkt";

import type { Facts } from "../../common/model/observation.js";
import { DAY_MS } from "../../common/text/duration.js";
import type { Measurements } from "../../proto/gen/clusterduck/v1/history_pb.js";
import { Outcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { IMPAIRED, INCONCLUSIVE, PASSED, TIMED_OUT, aReport } from "../../test/support/decision-fixtures.js";
import { MEASURED_START_MS, measuredClusters, measuredNode } from "../../test/support/measured-clusters.js";

const MINUTE_MS = 60_000;
const WEB = measuredNode("web", 1);
const ONE_NODE = { cluster: "web", addrs: [WEB.addr] };
const [PRIMARY, REPLICA, OTHER] = [
  measuredNode("cache", 1),
  measuredNode("cache", 2),
  measuredNode("cache", 3),
];

test("every point of every period is within 5% of the exact percentiles of its samples", async () => {
  const { clock, pass, get } = await measuredClusters();
  const samples: number[] = [];
  const samplesBetween = (fromMs: number, untilMs: number): readonly number[] =>
    samples.slice(Math.max(0, fromMs - MEASURED_START_MS) / 1_000, (untilMs - MEASURED_START_MS) / 1_000);
  for (let index = 0; index < 26 * 3_600; index += 1) {
    // A skewed distribution whose level changes every 7 minutes.
    const ms = (0.3 * (1 + (Math.floor(index / 420) % 5))) / (1.001 - ((index * 0.618_034) % 1));
    samples.push(ms);
    pass(WEB, ms);
    clock.stepWall(1_000);
  }

  for (const [since, count] of Object.entries({ "5m": 5, "1h": 60, "24h": 48, "7d": 9, "90d": 3 })) {
    const { nodes, clusters, stepMs, from } = await get({ ...ONE_NODE, since });
    assert.deepEqual(clusters[0]?.points, nodes[0]?.points);
    assert.equal(nodes[0]?.points.length, count, since);
    for (const point of nodes[0].points) {
      const startMs = timestampMs(point.at ?? assert.fail());
      const own = samplesBetween(startMs, startMs + stepMs);
      assertNear(point.latencyP50Ms, exact(own, 0.5), 0.051);
      assertNear(point.latencyP99Ms, exact(own, 0.99), 0.051);
    }
    const all = samplesBetween(timestampMs(from ?? assert.fail()), clock.wallMs());
    assertNear(nodes[0].latencyP50Ms, exact(all, 0.5), 0.15);
    // The estimate for 5 minutes rests on steps of 60 samples, whose p99 is just the largest one.
    assertNear(nodes[0].latencyP99Ms, exact(all, 0.99), since === "5m" ? 1 : 0.25);
  }
});

test("one slow hour sets the p99 of a day, and leaves its p50 alone", async () => {
  const { clock, pass, get } = await measuredClusters(MEASURED_START_MS + 5 * 60 * MINUTE_MS);
  for (let minute = 0; minute < 24 * 60; minute += 1) {
    pass(WEB, minute >= 600 && minute < 660 ? 100 : 1);
    clock.stepWall(MINUTE_MS);
  }

  const [node] = (await get(ONE_NODE)).nodes;

  assertNear(node?.latencyP50Ms, 1, 0.15);
  assert.ok((node?.latencyP99Ms ?? 0) > 40 && (node?.latencyP99Ms ?? 0) < 110, `${node?.latencyP99Ms}`);
});

test("a cluster's percentiles cover the checks of all its nodes, even more than 65,535 in a minute", async () => {
  const { clock, store, get } = await measuredClusters();
  const repeat = (index: number, latencyMs: number, length: number): void => {
    const report = aReport(measuredNode("web", index), { outcome: "passed", latencyMs }, clock.monotonicMs());
    store.record(
      "a1",
      Array.from({ length }, () => report),
    );
  };
  repeat(1, 1, 50_000);
  repeat(2, 1, 50_000);
  repeat(3, 30, 70_000);
  clock.stepWall(MINUTE_MS);

  for (const since of ["1h", "90d"]) {
    const [cluster] = (await get({ cluster: "web", since })).clusters;
    assertNear(cluster?.latencyP50Ms, 1, 0.051);
    assertNear(cluster?.latencyP99Ms, 30, 0.051);
  }
});

test("after 100 days, each period has 48 to 180 completed steps and the step in progress", async () => {
  const { clock, pass, get } = await measuredClusters();
  for (let leftMs = 100 * DAY_MS; leftMs > 0;) {
    const stepMs = leftMs > DAY_MS ? 120 * MINUTE_MS : MINUTE_MS;
    clock.stepWall(stepMs);
    pass(WEB, 1);
    leftMs -= stepMs;
  }

  const counts = [];
  for (const since of ["1h", "24h", "7d", "30d", "90d"])
    counts.push((await get({ ...ONE_NODE, since })).nodes[0]?.points.length);

  assert.deepEqual(counts, [61, 49, 57, 61, 181]);
});

test("minutes without a passed or degraded check stay gaps, also where the ring held older points", async () => {
  const { clock, pass, observe, store, get } = await measuredClusters();
  for (let minute = 0; minute < 100; minute += 1) {
    if (minute < 42) pass(WEB, 1);
    if (minute === 70) for (const each of [TIMED_OUT, INCONCLUSIVE]) observe(WEB, each);
    if (minute === 71) store.record("a1", [aReport(WEB, PASSED, clock.monotonicMs(), { isDoubt: true })]);
    if (minute === 72) store.record("a1", [aReport(WEB, PASSED, clock.monotonicMs() - 5 * MINUTE_MS)]);
    if (minute === 90) observe(WEB, IMPAIRED);
    clock.stepWall(MINUTE_MS);
  }

  assert.deepEqual(minutesOf((await get({ ...ONE_NODE, since: "1h" })).nodes[0]), [40, 41, 90]);
  clock.stepWall(91 * DAY_MS);
  const [node] = (await get({ ...ONE_NODE, since: "90d" })).nodes;
  assert.deepEqual([node?.points, node?.latencyP50Ms], [[], undefined]);
});

test("a clock that is set back drops the points in its future and keeps the others", async () => {
  const { clock, pass, get } = await measuredClusters();
  for (let minute = 0; minute < 50; minute += 1) {
    pass(WEB, minute < 3 ? 1 : 100);
    clock.stepWall(MINUTE_MS);
  }

  clock.stepWall(-47 * MINUTE_MS);
  pass(WEB, 1);
  clock.stepWall(30 * MINUTE_MS);

  const [node] = (await get({ ...ONE_NODE, since: "1h" })).nodes;
  assert.deepEqual(minutesOf(node), [0, 1, 2, 3]);
  for (const { latencyP99Ms } of node?.points ?? []) assertNear(latencyP99Ms, 1, 0.051);
});

test("the last 20 results are listed newest first, whatever the number of observers", async () => {
  const { clock, observe, get } = await measuredClusters();
  for (let index = 0; index < 200; index += 1) {
    await clock.advance(1_000);
    observe(WEB, index % 2 === 0 ? { outcome: "passed", latencyMs: 0.412 } : TIMED_OUT, `agent-${index}`);
  }

  const recent = (await get(ONE_NODE)).nodes[0]?.recentChecks ?? [];

  assert.deepEqual(
    recent.map(({ at, observer, check, outcome, reason }) => [
      clock.wallMs() - timestampMs(at ?? assert.fail()),
      observer,
      check,
      outcome,
      reason,
    ]),
    Array.from({ length: 20 }, (_, age) => [
      age * 1_000,
      `agent-${199 - age}`,
      "http",
      ...(age % 2 === 0 ? [Outcome.FAILED, "timedOut"] : [Outcome.PASSED, ""]),
    ]),
  );
  assert.equal(recent[1]?.latencyMs, 0.412);
});

test("lag comes from the primary, and is unknown for a replica that the primary stops listing", async () => {
  const { clock, report, lags, get } = await redisCluster();
  report(REPLICA, { role: "replica", lag_bytes: "0" });
  report(OTHER, { role: "replica", lag_bytes: "0" });
  assert.deepEqual(lags(), [undefined, undefined, undefined]);

  report(PRIMARY, primaryFacts(`${REPLICA.addr}=5000 ${OTHER.addr}=0 10.9.9.9:1=70000`));
  assert.deepEqual(lags(), [5_000, 5_000, 0]);

  await clock.advance(1_000);
  report(PRIMARY, primaryFacts(`${OTHER.addr}=14`));
  assert.deepEqual(lags(), [14, undefined, 14]);
  for (const since of ["1h", "90d"]) {
    const { clusters, nodes } = await get({ cluster: "cache", addrs: [OTHER.addr], since });
    assertNear(clusters[0]?.points[0]?.lagBytes, 5_000, 0.051);
    assertNear(nodes[0]?.points[0]?.lagBytes, 14, 0.051);
  }

  await clock.advance(10_000);
  assert.deepEqual(lags(), [undefined, undefined, undefined], "the primary is silent");
});

test("a replica has no lag before its first acknowledgement, or after its promotion", async () => {
  const { clock, report, lags } = await redisCluster();
  for (const node of [REPLICA, OTHER]) report(node, { role: "replica" });

  report(PRIMARY, primaryFacts(`${REPLICA.addr}=7 ${OTHER.addr}=1000000`));
  assert.deepEqual(lags(), [7, 7, undefined]);

  await clock.advance(1);
  report(REPLICA, primaryFacts(`${OTHER.addr}=garbled =`));
  assert.deepEqual(lags(), [undefined, undefined, undefined]);
});

test("a replica is found under its resolved or announced address", async () => {
  const { report, lags } = await redisCluster();
  report(REPLICA, { role: "replica", ip: "fd00::2" });
  report(OTHER, { role: "replica", replica_announce_ip: "redis-3", replica_announce_port: "7000" });

  report(PRIMARY, primaryFacts("[fd00::2]:6379=2 redis-3:7000=3"));

  assert.deepEqual(lags(), [3, 2, 3]);
});

async function redisCluster() {
  const fixture = await measuredClusters();
  return {
    ...fixture,
    report: (node: typeof PRIMARY, facts: Facts): void =>
      fixture.observe(node, { outcome: "passed", latencyMs: 1, facts: { run_id: node.addr, ...facts } }),
    /** Of the cluster and its two replicas. */
    lags: () =>
      [{ cluster: "cache", addr: "" }, REPLICA, OTHER].map((each) => fixture.store.lagBytesOf(each)),
  };
}

function primaryFacts(lags: string): Facts {
  return { role: "primary", master_repl_offset: "1000000", replica_lag_bytes: lags };
}

function minutesOf(measurements: Measurements | undefined): readonly number[] | undefined {
  return measurements?.points.map(
    ({ at }) => (timestampMs(at ?? assert.fail()) - MEASURED_START_MS) / MINUTE_MS,
  );
}

function exact(samples: readonly number[], quantile: number): number {
  const sorted = Float64Array.from(samples).sort();
  return sorted[Math.ceil(sorted.length * quantile) - 1] ?? NaN;
}

function assertNear(actual: number | undefined, expected: number, error: number): void {
  assert.ok(Math.abs((actual ?? NaN) / expected - 1) <= error, `${actual} is not near ${expected}`);
}
