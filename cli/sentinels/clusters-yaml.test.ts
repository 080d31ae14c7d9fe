import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { maskSecrets, unmaskSecrets } from "../../common/config/secrets/masks.js";
import { withClusters, withFailover } from "./clusters-yaml.js";

const CACHE = {
  name: "cache",
  nodes: ["10.0.0.1:6379", "10.0.0.2:6379"],
  tls: false,
  downAfterMs: 5_000,
  login: { username: "duck", password: "a b" },
  configured: [],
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

test("an existing cluster keeps its settings", () => {
  const before = withClusters("", [CACHE]).replace("every: 1s", "every: 7s");

  assert.equal(withClusters(before, [{ ...CACHE, configured: CACHE.nodes }]), before);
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

test("imported values and names stay data, also after the configuration was masked and edited", () => {
  const values = [
    "${X}",
    "a$$b$",
    "${",
    "$&",
    "0123",
    "1e3",
    "null",
    "*a",
    "<<",
    " #: '\"\\ ",
    "masked-secret-0123456789abcdef",
    "a ".repeat(90),
  ];
  for (const [at, value] of values.entries()) {
    const name = ["007", "true", "a:b", "null", "agent"][at % 5] ?? "";
    const [login, tls] = [
      { username: value, password: `${value}${at % 2 ? "\n" : ""}` },
      { ca_file: `/${value}` },
    ];
    const stored = unmaskSecrets(withClusters("", [{ ...CACHE, name, login, tls }]), [], "key");

    const edited = unmaskSecrets(withFailover(maskSecrets(stored, "key"), [name], "auto"), [stored], "key");

    const options = parseConfigText(edited, "/file.yaml", { X: "x" }).replicated.clusters[name]?.checks[0]
      ?.options;
    assert.deepEqual(
      [options?.["username"], options?.["password"], options?.["tls"]],
      [value, login.password, tls],
    );
  }
});

test("an existing cluster gets the missing nodes wherever it is written, and no other cluster changes", () => {
  const body =
    "{type: redis, failover: &f manual, nodes: &n [10.0.0.1:6379], health_checks: [{type: info, password: 0123}]}";
  for (const before of [
    `cache: ${body}\nother: {type: redis, failover: *f, nodes: *n}`,
    `clusters: {cache: &c ${body}, other: {<<: *c}}`,
    `clusters: {other: &c ${body}, cache: {<<: *c}}`,
    `clusters: {other: &c ${body}, cache: *c}`,
  ]) {
    const text = withFailover(
      withClusters(before, [{ ...CACHE, configured: ["10.0.0.1:6379"] }]),
      ["cache"],
      "off",
    );

    const [old, now] = [before, text].map(
      (each) => parseConfigText(each, "/file.yaml", {}).replicated.clusters,
    );
    assert.deepEqual(now?.["other"], old?.["other"], text);
    assert.deepEqual(now?.["cache"]?.checks, old?.["cache"]?.checks);
    assert.deepEqual(
      [now?.["cache"]?.failover, now?.["cache"]?.nodes.map(({ addr }) => addr)],
      ["off", CACHE.nodes],
    );
  }
});
