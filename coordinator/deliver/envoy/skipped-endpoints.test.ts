import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { ClusterStatsSchema } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { envoyConfig } from "../../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import type { NodeSlice } from "../../render/balancer-view.js";
import { renderEnvoy } from "../../render/envoy/render.js";
import { SkippedEndpoints } from "./skipped-endpoints.js";
import { toXdsSnapshot } from "./snapshot.js";

test("an endpoint that keeps missing its turn is skipped, until it gets a request or leaves rotation", () => {
  const { play, skipped } = watch(snapshotOf());

  assert.deepEqual(play(60, [5, 5]), []);
  assert.deepEqual(play(3, [1_000, 0]), [], "a short stall");
  assert.deepEqual(play(12, [10, 0], 3), ["web/[::1]:2"]);
  assert.deepEqual(play(1, [9, 1]), []);
  assert.deepEqual(play(30, [10, 0]), ["web/[::1]:2"]);
  assert.deepEqual(play(600, [0, 0]), [], "no evidence without traffic");
  assert.deepEqual(play(30, [10, 0]), ["web/[::1]:2"]);
  skipped.add([], snapshotOf({ place: "out" }), 0);
  assert.deepEqual(skipped.list(), []);
});

test("an endpoint that is idle for a good reason is not skipped", () => {
  assert.deepEqual(watch(snapshotOf({ attributes: { backup: true } })).play(60, [10, 0]), []);
  assert.deepEqual(watch(snapshotOf({ attributes: { weight: 1_000 } })).play(60, [0, 10]), []);
  assert.deepEqual(watch(snapshotOf({}, "source")).play(60, [10, 0]), []);
  assert.deepEqual(watch(snapshotOf({}, "leastconn")).play(60, [10, 0], 5), []);
});

function snapshotOf(second: Partial<NodeSlice> = {}, algorithm = "roundrobin") {
  const nodes = [nodeSlice("[0:0::1]:1"), nodeSlice("[::1]:2", second)];
  const rendering = renderEnvoy(
    viewOf(envoyConfig({ algorithm, slowStartMs: 30_000 }), [clusterSlice(nodes)]),
  );
  assert.equal(rendering.kind, "rendered");
  return toXdsSnapshot(rendering.generation, rendering.files[0]?.text ?? "", null);
}

function watch(snapshot: ReturnType<typeof snapshotOf>) {
  const skipped = new SkippedEndpoints();
  let nowMs = 0;
  const play = (seconds: number, perSecond: readonly number[], open = 0): readonly string[] => {
    const upstreamEndpointStats = perSecond.map((count, at) => ({
      address: { socketAddress: { address: "::1", portValue: at + 1 } },
      totalIssuedRequests: BigInt(count),
      totalRequestsInProgress: BigInt(open),
    }));
    const report = create(ClusterStatsSchema, {
      clusterName: "web",
      upstreamLocalityStats: [{ upstreamEndpointStats }],
    });
    for (let second = 0; second < seconds; second++) skipped.add([report], snapshot, (nowMs += 1_000));
    return skipped.list();
  };
  return { play, skipped };
}
