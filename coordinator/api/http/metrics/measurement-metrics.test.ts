import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";

import { measuredClusters, measuredNode } from "../../../../test/support/measured-clusters.js";
import { addMeasurementMetrics } from "./measurement-metrics.js";

test("the latency histogram is cumulative, has no series per node, and is removed with its cluster", async () => {
  const { replica, store, pass, configure } = await measuredClusters();
  const registry = new Registry();
  addMeasurementMetrics(registry, { replica, measurements: store });
  const lines = async (): Promise<readonly string[]> =>
    (await registry.metrics()).split("\n").filter((line) => line.includes('cluster="web"'));
  for (const [index, latencyMs] of [1, 2, 5_997].entries()) pass(measuredNode("web", index + 1), latencyMs);

  const before = await lines();
  await configure({ cache: 3 });

  assert.equal(before.length, 14);
  for (const line of [
    '_bucket{cluster="web",le="0.0005"} 0',
    '_bucket{cluster="web",le="0.001"} 1',
    '_bucket{cluster="web",le="5"} 2',
    '_bucket{cluster="web",le="+Inf"} 3',
    '_sum{cluster="web"} 6',
    '_count{cluster="web"} 3',
  ])
    assert.ok(before.includes(`clusterduck_check_latency_seconds${line}`), line);
  assert.deepEqual(await lines(), []);
});
