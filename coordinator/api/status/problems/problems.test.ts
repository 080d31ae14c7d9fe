import assert from "node:assert/strict";
import { test } from "node:test";

import type { ClusterConfig } from "../../../../common/config/schema/cluster.js";
import { clusterOf, nodeOf, triggerOf } from "../../../../test/support/cluster-config.js";
import { fakeReplica, nodeRecord } from "../../../../test/support/fake-replica.js";
import { haproxyConfig } from "../../../../test/support/haproxy-views.js";
import { IncidentTier } from "../../../../test/support/incident-tier.js";
import { runningModules } from "../../../../test/support/running-modules.js";
import { ScriptedState } from "../../../../test/support/scripted-state.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { poolChores } from "../../../../modules/pools/plan.js";
import { FEATURE_LEVEL } from "../../../state/features.js";
import { StateMachine } from "../../../state/machine.js";
import type { RunRecord } from "../../../state/model.js";
import { newRun } from "../../../state/triggers/new-run.js";
import type { ControlContext } from "../../context.js";
import { conflictProblems } from "./balancer-problems.js";
import { checkLoginProblems } from "../../../../modules/redis/api/login-problems.js";
import { heldProblems, nodeProblems } from "./node-problems.js";
import { poolProblems, poolServerTexts } from "../../../../modules/pools/pool-text.js";
import { runProblems } from "./trigger-problems.js";
import { uncheckableNodeProblems } from "./uncheckable-nodes.js";

const EVENT = {
  type: "active",
  cluster: "web",
  index: 7,
  atMs: 0,
  activeAddrs: [],
  allAddrs: [],
  node: null,
} as const;
const WITH_HOOK = { web: clusterOf({ name: "web", triggers: [triggerOf("hook", ["active"])] }) };

test("a run that keeps failing is a problem before its last attempt", () => {
  assert.deepEqual(messagesOf({ attempts: 2 }, WITH_HOOK), []);
  assert.deepEqual(messagesOf({ attempts: 3 }, WITH_HOOK), ["Run 7.0 keeps failing: refused"]);
});

test("a failed run stops being a problem when its trigger or cluster is removed", () => {
  const failed = { outcome: "failed", attempts: 1 } as const;

  assert.deepEqual(messagesOf(failed, WITH_HOOK), ["Run 7.0 failed: refused"]);
  assert.deepEqual(messagesOf(failed, { web: clusterOf({ name: "web" }) }), []);
  assert.deepEqual(messagesOf(failed, {}), []);
});

test("a successful receiver does not hide a failed receiver of the same trigger", () => {
  const action = { type: "notify", via: "slack", url_file: "/url", timeoutMs: 1, retries: 0 } as const;
  const withActions = (count: number): Record<string, ClusterConfig> => ({
    web: clusterOf({
      name: "web",
      triggers: [
        { ...triggerOf("hook", ["incident"]), actions: Array.from({ length: count }, () => action) },
      ],
    }),
  });
  const failed = { outcome: "failed", action: 1 } as const;
  const other = { id: "8.0", outcome: "succeeded", action: 0 } as const;

  assert.deepEqual(messagesOf(failed, withActions(2), [other]), ["Run 7.0 failed: refused"]);
  assert.deepEqual(messagesOf(failed, withActions(2), [{ ...other, action: 1 }]), []);
  assert.deepEqual(messagesOf(failed, withActions(1), [other]), []);
});

test("an empty cluster is a problem unless its load balancer may be empty", () => {
  const hintsOf = (mayBeEmpty: boolean) => {
    const replica = fakeReplica(
      [haproxyConfig({ clusters: ["web", "api"], mayBeEmpty })],
      [nodeRecord("web", "10.0.0.1:80")],
    );
    const context = {
      replica,
      clock: new VirtualClock(),
      modules: runningModules(),
      knowledge: { currentEvidenceOf: () => [], warningsOf: () => [], doubtOf: () => null },
    };
    return nodeProblems(context as unknown as ControlContext).map(({ hint }) => hint);
  };

  assert.deepEqual(hintsOf(false), ["duckctl nodes add api ADDRESS"]);
  assert.deepEqual(hintsOf(true), []);
});

test("a login is an error while it fails for the nearest observer of every server", () => {
  const nodes = ["10.0.0.1:6379", "10.0.0.2:6379"].map((addr) => nodeRecord("cache", addr));
  const severitiesFor = (...reasons: readonly (string | null)[]) => {
    const currentEvidenceOf = (node) => [
      { observer: "local", reason: reasons[nodes.indexOf(node)] },
      { observer: "remote", reason: "auth" },
    ];
    const context = { knowledge: { currentEvidenceOf, warningsOf: () => [] } } as unknown as ControlContext;
    return checkLoginProblems(clusterOf({ name: "cache", type: "redis" }), nodes, context).map(
      ({ severity }) => severity,
    );
  };

  assert.deepEqual(severitiesFor("auth", "tls"), ["error"]);
  assert.deepEqual(severitiesFor("auth", null), []);
});

test("conflicting settings that an older version accepted are a problem until their hint is followed", () => {
  const script = new ScriptedState("{}");
  const hintsWith = (balancer: string, second = "blog"): string => {
    script.configure(`{shop: {type: http}, ${second}: {type: http}}
balancers: {edge: {clusters: [shop, ${second}], ${balancer}}}`);
    return conflictProblems({ replica: script } as unknown as ControlContext)
      .map(({ hint }) => hint)
      .join();
  };
  const both = (type: string, shop = "", blog = "bind: 8080"): string =>
    `type: ${type}, mode: file, frontends: {shop: {bind: 8080, ${shop}}, blog: {${blog}}}`;
  const routes = "routes: [{host: shop.test, cluster: shop}, {host: blog.test, cluster: blog}]";
  const routed = `type: haproxy, mode: file, frontends: {sites: {bind: 8080, ${routes}}}`;
  const named = (name: string): string => `options: ["server_name ${name}.test;"]`;
  const cases = [
    [both("haproxy"), /own address or port/, both("haproxy", "", "bind: 8081")],
    [both("haproxy"), /keep one frontend .* "routes"/, routed],
    [
      both("haproxy"),
      /keep one frontend .* "use_backend"/,
      routed.replace(routes, 'cluster: shop, options: ["use_backend blog if { hdr(host) blog.test }"]'),
    ],
    [both("haproxy", routes), /all routes of an address into one frontend/, routed],
    [both("envoy"), /own address or port/, both("envoy", "", "bind: 8081")],
    [both("nginx"), /own "server_name"/, both("nginx", named("shop"), `bind: 8080, ${named("blog")}`)],
  ] as const;

  for (const [conflicting, hint, corrected] of cases) {
    assert.match(hintsWith(conflicting), hint);
    assert.equal(hintsWith(corrected), "");
  }
  assert.match(hintsWith("type: nginx, mode: include", "Shop"), /^Rename one of the clusters/);
  assert.equal(hintsWith("type: nginx, mode: include"), "");
});

test("a pool that waits for an upgrade gets its server after the upgrade", () => {
  const script = new ScriptedState("{web: {type: tcp, min_active_nodes: 1, pool: {start: serve}}}", 1);
  const agents = [{ id: "a", isConnected: true, serverCommands: ["serve"], poolServers: new Map() }];
  const context = { replica: script, fleet: { sessions: () => agents } } as unknown as ControlContext;
  const hint = () => poolProblems(context)[0]?.hint;
  const runChores = (): void => {
    for (const { command } of poolChores({ state: script.state, agents, nowMs: 0, awayMs: () => 0 }))
      script.apply(command);
  };
  const agent = { id: "a", bootId: "1", host: "a", zone: "", labels: {}, version: "1", proxies: [] };
  script.apply({ type: "agentFound", agent });

  runChores();
  assert.match(hint() ?? "", /^Upgrade the remaining coordinators/);
  script.apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" });
  assert.match(poolProblems(context)[0]?.message ?? "", /will be started shortly/);
  runChores();
  assert.match(hint() ?? "", /^Wait for the server/);
  script.apply({ type: "noteServer", id: String(script.state.index), addr: "10.0.0.1:1" });
  assert.equal(hint(), undefined);
});

test("a flapping node is a problem until the time that its message names", () => {
  const addrs = ["10.0.0.1:80", "10.0.0.2:80"];
  const tier = new IncidentTier(clusterOf({ name: "web", nodes: addrs.map((addr) => nodeOf(addr)) }));
  const context = { replica: { state: tier.machine.view }, clock: { wallMs: () => tier.atMs } };
  const messages = (): string =>
    heldProblems([...tier.machine.view.nodes.values()], context as unknown as ControlContext)
      .map(({ message }) => message)
      .join();
  for (let flaps = 0; flaps < 4; flaps++)
    for (const state of ["down", "healthy"] as const) tier.judge("web", state, addrs.slice(1));
  const [, time] = /flap damping ends by ([\d:]+) UTC/.exec(messages()) ?? assert.fail(messages());
  const endMs = Date.parse(`${new Date(tier.atMs).toISOString().slice(0, 10)}T${time}Z`);

  tier.wait(endMs - tier.atMs - 5_000);
  assert.match(messages(), /flapping/);
  tier.wait(6_000);
  assert.equal(messages(), "");
});

test("pool servers are described unless they are serving", () => {
  const clock = new VirtualClock();
  const server = { cluster: "cache", agentId: "a1", command: "redis", sinceMs: clock.wallMs() };
  const poolServers = new Map([
    ["1", { ...server, phase: "serving", addr: "10.0.0.1:1" }],
    ["2", { ...server, phase: "missing", addr: "10.0.0.1:2" }],
    ["3", { ...server, phase: "starting", addr: "" }],
  ]);

  const texts = poolServerTexts("cache", {
    replica: { state: { poolServers } },
    clock,
  } as unknown as ControlContext);

  assert.deepEqual(
    texts.map((text) => text.replace(/ since [\d:]+ UTC$/, "")),
    ['Server redis at 10.0.0.1:2 on agent "a1": unavailable', 'Server redis on agent "a1": starting'],
  );
});

function messagesOf(
  changes: Partial<RunRecord>,
  clusters: Readonly<Record<string, ClusterConfig>>,
  later: readonly Partial<RunRecord>[] = [],
): readonly unknown[] {
  const run = { ...newRun({ id: "7.0", trigger: "hook" }, EVENT, 0), error: "refused", ...changes };
  const { view } = new StateMachine();
  const config = { ...view.config, value: { clusters, balancers: {} } };
  const state = {
    ...view,
    config,
    runs: new Map([run, ...later.map((each) => ({ ...run, ...each }))].map((each) => [each.id, each])),
  };
  return runProblems({ replica: { state } } as unknown as ControlContext).map(({ message }) => message);
}

test("a node whose agent has lost the cluster from its certificate is not said to have no agent", () => {
  const replica = fakeReplica(
    [],
    [
      nodeRecord("web", "127.0.0.1:1"),
      nodeRecord("web", "127.0.0.1:2", { source: "agent", declaredBy: "a1" }),
    ],
  );
  const fleet = { localAgentOf: () => null, canReach: () => false };

  const problems = uncheckableNodeProblems({ replica, fleet } as unknown as ControlContext);

  assert.deepEqual(
    problems.map(({ subject }) => subject),
    ["node web/127.0.0.1:1"],
  );
});
