import assert from "node:assert/strict";
import { test } from "node:test";

import { configuredTier } from "../../test/support/rendered-config.js";
import { SINCE } from "../state/features.js";
import { ProxyFailureWatch } from "./proxy-failure-watch.js";
import type { DeliveryState } from "./sync-status.js";

const NODES = ["10.0.0.1:80", "10.0.0.2:80", "[fd00::3]:80"] as const;
const [A, B] = NODES;

for (const [type, name] of [
  ["haproxy, mode: file", "web/fd00::3:80"],
  ["haproxy, mode: file", "web:checked/fd00::3:80"],
  ["nginx, mode: file", "[fd00::3]:80"],
  ["envoy", "web/[fd00::3]:80"],
] as const)
  test(`${type}: a skipped ${name} is notified once, and resolved`, () => {
    const { report, told } = setUp(type);

    report([name], 120);
    report([], 60);

    assert.equal(told().length, 2);
    assert.match(
      told()[0] ?? "",
      /^\[fd00::3\]:80 in web is in rotation, but skipped by the proxy edge at h1\. /,
    );
    assert.match(told()[1] ?? "", /resolved .* was in rotation, but skipped by/);
  });

test("a node that is simply down is reported once, although the proxy noticed first and recovers last", () => {
  const { tier, report, told } = setUp();

  report([A], 3);
  tier.judge("web", "down", [A]);
  report([A], 400);
  tier.judge("web", "healthy", [A]);
  report([A], 3);
  report([], 60);

  assert.equal(told().length, 2);
  assert.doesNotMatch(told().join(), /proxy/);
});

test("short skips, the user's own servers and an older feature level write no log entry", () => {
  const [current, older] = [setUp(), setUp(undefined, SINCE.proxyChecks - 1)];
  const indexes = () => [current, older].map(({ tier }) => tier.machine.view.index);
  const before = indexes();

  for (let round = 0; round < 20; round++) current.report(round % 2 === 0 ? [A] : [], 3);
  current.report(["own/server"], 60);
  older.report([A], 60);

  assert.deepEqual(indexes(), before);
});

test("a new leader and a lost agent resolve nothing, but setting the node aside does", () => {
  const { tier, watch, report, told } = setUp();
  report([A], 60);

  watch.reset();
  report([], 3);
  report([A], 60);
  report([], 120, "unreachable");
  assert.equal(told().length, 1);

  tier.setAside("web", [A], { kind: "maintenance", reason: "", untilMs: null });
  report([], 60, "unreachable");
  assert.match(told()[1] ?? "", /resolved/);
});

test("a skip during an open incident is an update", () => {
  const { tier, report, told } = setUp();
  tier.judge("web", "down", [A]);
  report([], 60);

  report([B], 120);

  assert.match(told()[1] ?? "", /^Update: 10.0.0.1:80 in web is down.* 10.0.0.2:80 in web .* skipped by/);
});

test("a proxy that keeps using failing servers is not said to skip them", () => {
  const [all, unchecked] = [setUp(), setUp("haproxy, mode: file, check: false")];

  all.report(NODES, 60);
  unchecked.report([A], 60);

  for (const { told } of [all, unchecked])
    assert.match(told().join(), /but failing for the proxy edge at h1/);
});

function setUp(type = "haproxy, mode: file", level?: number) {
  const tier = configuredTier(
    `notifications: { pager: { via: url, url: "http://127.0.0.1:1/" } }
clusters: { web: { type: http, nodes: ${JSON.stringify(NODES)}, health_checks: [{ type: http }] } }
balancers: { edge: { type: ${type}, clusters: [web], bind: ":80" } }`,
    level,
  );
  tier.judge("web", "healthy", NODES);
  const health = {
    problem: "",
    unanswered: [] as readonly string[],
    silentSinceMs: null,
    traffic: null,
    connections: null,
  };
  const proxy = { target: "h1", state: "converged" as DeliveryState, health };
  const watch = new ProxyFailureWatch("c1", () => [{ name: "edge", proxies: [proxy] }]);
  const report = (servers: readonly string[], seconds: number, state: DeliveryState = "converged"): void => {
    [health.unanswered, proxy.state] = [servers, state];
    for (let second = 0; second < seconds; second++) {
      for (const command of watch.changes(tier.machine.view, tier.atMs)) tier.propose(command);
      tier.pass(1_000);
    }
  };
  return { tier, watch, report, told: () => tier.told("pager") };
}
