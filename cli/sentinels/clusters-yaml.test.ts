import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { withClusters, withFailover } from "./clusters-yaml.js";

const CACHE = {
  name: "cache",
  nodes: ["10.0.0.1:6379", "10.0.0.2:6379"],
  tls: false,
  downAfterMs: 5_000,
  login: { "auth-user": "duck", "auth-pass": "a b" },
};

test("clusters and their credentials are added to any existing configuration", () => {
  for (const before of [
    "",
    "clusters:\n",
    "clusters: {}\n",
    "# ours\nclusters: {web: {type: http}} # both\n",
  ]) {
    const text = withFailover(withClusters(before, [CACHE]), ["cache"], "auto");

    const { clusters } = parseConfigText(text, "/file.yaml", {}).replicated;
    assert.equal(clusters["cache"]?.failover, "auto", text);
    assert.deepEqual(
      clusters["cache"]?.nodes.map(({ addr }) => addr),
      CACHE.nodes,
    );
    const { username, password } = clusters["cache"]?.checks[0]?.options ?? {};
    assert.deepEqual([username, password], ["duck", "a b"]);
    if (before.includes("web")) assert.match(text, /^# ours\n.*web.*# both\n$/s);
  }
});

test("an existing cluster keeps its settings, except for the failover mode", () => {
  const before = withClusters("", [CACHE]).replace("every: 1s", "every: 7s");

  assert.equal(withClusters(before.replace("failover: off", "failover: manual"), [CACHE]), before);
});

test("down-after-milliseconds becomes the failover timeouts, unless the cluster has its own", () => {
  const timeouts = (before: string, downAfterMs: number, name = "cache") => {
    const text = withClusters(before, [{ ...CACHE, downAfterMs }]);
    const policy = parseConfigText(text, "/file.yaml", {}).replicated.clusters[name]?.failoverPolicy;
    return [policy?.downAfterMs, policy?.busyTimeoutMs];
  };
  const shared =
    "clusters: {a: {type: redis, failover_policy: &p {down_after: 2s}}, cache: {type: redis, failover_policy: *p}}";

  assert.deepEqual(timeouts("", 4_321), [4_321, 30_000]);
  assert.deepEqual(timeouts("", 90_000), [90_000, 90_000]);
  assert.deepEqual(timeouts("", 10), [100, 30_000]);
  assert.deepEqual(timeouts(shared, 90_000), [2_000, 90_000]);
  assert.deepEqual(timeouts(shared, 90_000, "a"), [2_000, 30_000]);
});
