import assert from "node:assert/strict";
import { test } from "node:test";

import { measuredClusters, measuredNode } from "../../../test/support/measured-clusters.js";

const [FIRST, SECOND] = [measuredNode("web", 1), measuredNode("web", 2)];

test("a caller limited to one cluster gets only that cluster and its nodes", async () => {
  const { get } = await measuredClusters();

  const { clusters, nodes } = await get({ withNodes: true }, ["cache"]);

  assert.deepEqual(
    [...clusters, ...nodes].map(({ cluster }) => cluster),
    ["cache", "cache", "cache", "cache"],
  );
});

test("named nodes have points, other nodes only a summary, and unknown addresses are omitted", async () => {
  const { pass, get } = await measuredClusters();
  for (const node of [FIRST, SECOND]) pass(node, 1);
  const request = { cluster: "web", addrs: [SECOND.addr, SECOND.addr, "10.9.9.9:1"] };
  const shapes = async (more: { withNodes?: true; withoutPoints?: true }) =>
    (await get({ ...request, ...more })).nodes.map(
      ({ addr, points, recentChecks, latencyP50Ms }) =>
        `${addr} ${points.length} ${recentChecks.length} ${latencyP50Ms?.toFixed(0)}`,
    );

  assert.deepEqual(await shapes({}), ["10.0.0.2:6379 1 1 1"]);
  assert.deepEqual(await shapes({ withoutPoints: true }), ["10.0.0.2:6379 0 0 1"]);
  assert.deepEqual(await shapes({ withNodes: true }), [
    "10.0.0.1:6379 0 0 1",
    "10.0.0.2:6379 1 1 1",
    "10.0.0.3:6379 0 0 undefined",
  ]);
});

test("more than 100 clusters are returned without points", async () => {
  const { configure, pass, get } = await measuredClusters();
  await configure(Object.fromEntries(Array.from({ length: 101 }, (_, index) => [`c${index}`, 1])));
  pass(measuredNode("c0", 1), 1);

  const [all, one] = [await get({ withNodes: true }), await get({ cluster: "c0" })];

  assert.deepEqual([all.clusters.length, all.nodes.length, all.clusters[0]?.points.length], [101, 101, 0]);
  assert.equal(all.clusters[0]?.latencyP50Ms, one.clusters[0]?.points[0]?.latencyP50Ms ?? NaN);
});

test("listed clusters have points however many exist, and a limited caller gets only its own", async () => {
  const { configure, pass, get } = await measuredClusters();
  await configure(Object.fromEntries(Array.from({ length: 101 }, (_, index) => [`c${index}`, 1])));
  pass(measuredNode("c0", 1), 1);

  const { clusters } = await get({ clusters: ["c0", "c1", "absent"] }, ["c0", "c2"]);

  assert.deepEqual(
    clusters.map(({ cluster, points }) => [cluster, points.length]),
    [["c0", 1]],
  );
});

test("an invalid request is refused with the field, its value and what would work", async () => {
  const { get } = await measuredClusters();
  const addrs = Array.from({ length: 101 }, () => FIRST.addr);

  for (const [request, message] of [
    [{ since: "91d" }, /since: "91d" is too long: the maximum is 90d/],
    [{ since: "30" }, /since: "30" is too short: the minimum is 1s/],
    [{ since: "-1h" }, /since: "-1h" is negative/],
    [{ since: "yesterday" }, /since: "yesterday" is not a duration/],
    [{ addrs: [FIRST.addr] }, /addrs requires cluster/],
    [{ cluster: "web", addrs }, /101 addresses, expected at most 100/],
  ] satisfies [Parameters<typeof get>[0], RegExp][])
    await assert.rejects(get(request), { code: "INVALID_ARGUMENT", message });
  await assert.rejects(get({ cluster: "wbe" }), { code: "NOT_FOUND" });
});
