import { create } from "@bufbuild/protobuf";
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { agentIdentity, buildHello } from "../../agent/identity.js";
import type { Applier, ApplyOutcome, Bundle, ProxyHealth } from "../../agent/appliers/applier.js";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { Logger } from "../../common/logging/logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { HelloSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { NO_ENVOYS, HEALTHY_PROXY, bundleFixture, outcomeOf } from "../../test/support/delivery-fixtures.js";
import { fakeReplica, nodeRecord, type FakeReplica } from "../../test/support/fake-replica.js";
import { haproxyConfig, proxyTarget } from "../../test/support/haproxy-views.js";
import { recordingLogger } from "../../test/support/recording-logger.js";
import { decodeHello } from "../fleet/agent-hello.js";
import type { AgentSession, FleetListener } from "../fleet/fleet.js";
import type { NodeRecord } from "../state/model.js";
import { Delivery, type DeliveryOptions } from "./delivery.js";

const LOCAL = haproxyConfig({ target: proxyTarget({ path: "/nowhere/haproxy.cfg" }) });
const A = "10.0.0.1:80";
const B = "10.0.0.2:80";

test("a decision is rendered, sent with its log position as the fencing token, and recorded", async (t) => {
  const { replica, bundles, until, delivery } = start(t, LOCAL, [nodeRecord("web", A), nodeRecord("web", B)]);
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === "converged");

  commitDecision(replica, nodeRecord("web", A, { state: "down" }));
  const { index } = replica.state;
  await until(() => bundles.length === 2 && delivery.balancers()[0]?.proxies[0]?.state === "converged");

  assert.match(bundles[1]?.files[0]?.text ?? "", /server 10\.0\.0\.1:80 10\.0\.0\.1:80 disabled/);
  assert.deepEqual(bundles[1]?.fencing, { term: 1, index });
  assert.equal(bundles[1]?.isUrgent, true);
  await until(() => replica.proposed.length === 2);
  assert.deepEqual(
    replica.proposed.map(
      (command) => command.type === "recordDelivery" && command.delivery.appliedGeneration,
    ),
    bundles.map((bundle) => bundle.generation),
  );
});

test("a node's return is not urgent, and an entry that does not change the rendering sends nothing", async (t) => {
  const { replica, bundles, until } = start(t, LOCAL, [
    nodeRecord("web", A),
    nodeRecord("web", B, { state: "down" }),
  ]);
  await until(() => bundles.length === 1);

  commitDecision(replica, nodeRecord("web", B));
  await until(() => bundles.length === 2);
  commitDecision(replica, nodeRecord("web", B, { state: "unknown", heldState: "healthy" }));
  commitDecision(replica, nodeRecord("web", B, { state: "down" }));
  await until(() => bundles.length === 3);

  assert.deepEqual(
    bundles.map((bundle) => bundle.isUrgent),
    [true, false, true],
  );
});

test("nothing is sent while a node of the cluster has no verdict yet", async (t) => {
  const { replica, bundles, until, delivery } = start(t, LOCAL, [
    nodeRecord("web", A),
    nodeRecord("web", B, { state: "unknown" }),
  ]);
  await until(() => delivery.balancers().length === 1);
  assert.match(
    delivery.balancers()[0]?.warnings.join() ?? "",
    /Waiting for the first health check results of web/,
  );
  assert.equal(bundles.length, 0);

  commitDecision(replica, nodeRecord("web", B, { state: "down" }));
  await until(() => bundles.length === 1);

  assert.deepEqual(delivery.balancers()[0]?.warnings, []);
});

test("a cluster that is removed and added again waits for its first health results again", async (t) => {
  const { replica, bundles, until, delivery } = start(t, LOCAL, [nodeRecord("web", A)]);
  await until(() => bundles.length === 1);
  const configure = (balancers: readonly BalancerConfig[]): void => {
    replica.setBalancers(balancers);
    const config = { clusters: {}, balancers: {} };
    replica.entry({ type: "applyConfig", config, yaml: "", source: "api", fileHash: "", ifRevision: null });
  };

  configure([]);
  replica.nodes.set(`web/${A}`, nodeRecord("web", A, { state: "unknown" }));
  configure([LOCAL]);

  assert.match(delivery.balancers()[0]?.warnings.join() ?? "", /Waiting for the first health check results/);
});

test("the proxy keeps its configuration when a cluster loses all its nodes", async (t) => {
  const { replica, bundles, until, delivery } = start(t, LOCAL, [nodeRecord("web", A)]);
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === "converged");

  replica.nodes.clear();
  replica.entry({ type: "removeNode", node: { cluster: "web", addr: A }, reason: "test" });

  assert.match(
    delivery.balancers()[0]?.warnings.join() ?? "",
    /Cannot render the configuration: cluster "web" has no nodes/,
  );
  assert.equal(bundles.length, 1);
});

test("an agent that declares the load balancer gets the bundle when it connects, and again after a reconnect", async (t) => {
  const { fleet, until, delivery } = start(t, haproxyConfig({ deliver: "agents" }), [nodeRecord("web", A)]);
  await until(() => delivery.balancers()[0]?.wantedGeneration !== undefined);

  fleet.connect("edge-1", ["front"]);
  fleet.connect("edge-2", ["other"]);
  await until(() => fleet.applied.length === 1);
  fleet.answer("edge-1");
  assert.deepEqual(
    delivery.balancers()[0]?.proxies.map((line) => [line.target, line.state]),
    [["edge-1", "converged"]],
  );

  fleet.disconnect("edge-1");
  assert.equal(delivery.balancers()[0]?.proxies[0]?.state, "unreachable");
  fleet.connect("edge-1", ["front"], { appliedGeneration: "something else" });
  await until(() => fleet.applied.length === 2);

  assert.deepEqual(
    fleet.applied.map((each) => each.agent),
    ["edge-1", "edge-1"],
  );
});

test("a disconnected agent's proxy shows the disconnection, and none of its earlier findings", async (t) => {
  const { fleet, until, delivery } = start(t, haproxyConfig({ deliver: "agents" }), [nodeRecord("web", A)]);
  const proxy = () => delivery.balancers()[0]?.proxies[0];
  const leaving = { connections: { [A]: 2 }, askedMs: 0 };
  const health = { ...HEALTHY_PROXY, problem: "closed port", unanswered: [A], faults: ["no CA"], leaving };
  fleet.connect("a1", ["front"]);
  await until(() => fleet.applied.length === 1);
  fleet.answer("a1", { error: "disk full" });
  fleet.report("a1", health);
  assert.deepEqual([proxy()?.error, proxy()?.health], ["disk full", health]);

  fleet.disconnect("a1");

  assert.match(proxy()?.error ?? "", /agent is disconnected/);
  assert.deepEqual(proxy()?.health, { ...HEALTHY_PROXY, faults: [], leaving });
});

test("an agent whose Hello shows the wanted generation is sent nothing", async (t) => {
  const { fleet, until, delivery } = start(t, haproxyConfig({ deliver: "agents" }), [nodeRecord("web", A)]);
  await until(() => (delivery.balancers()[0]?.wantedGeneration ?? "") !== "");

  fleet.connect("edge-1", ["front"], { appliedGeneration: delivery.balancers()[0]?.wantedGeneration ?? "" });
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === "converged");

  assert.deepEqual(fleet.applied, []);
});

test("agents are chosen by their labels, also when those change", async (t) => {
  const balancer = haproxyConfig({ deliver: "agents", agents: { role: "edge" } });
  const { fleet, until, delivery } = start(t, balancer, [nodeRecord("web", A)]);
  await until(() => (delivery.balancers()[0]?.wantedGeneration ?? "") !== "");
  const targets = () => delivery.balancers()[0]?.proxies.map(({ target }) => target);

  fleet.connect("a1", ["front"]);
  assert.match(delivery.balancers()[0]?.warnings.join() ?? "", /of 1 agent, but none .* {role: edge}/);
  fleet.connect("a1", ["front"], null, { role: "edge" });
  await until(() => fleet.applied.length > 0);
  assert.deepEqual([targets(), delivery.balancers()[0]?.warnings], [["a1"], []]);
  fleet.connect("a1", ["front"], null, { role: "web" });

  await until(() => targets()?.length === 0);
});

test("only the leader sends bundles to agents", async (t) => {
  const { fleet, until, delivery, lead } = start(
    t,
    haproxyConfig({ deliver: "agents" }),
    [nodeRecord("web", A)],
    { isLeader: false },
  );
  fleet.connect("edge-1", ["front"]);
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === "unreachable");
  assert.deepEqual(fleet.applied, []);

  lead();

  assert.equal(fleet.applied.length, 1);
});

test("drift of a local proxy is corrected", async (t) => {
  const { bundles, until, delivery, drift } = start(t, LOCAL, [nodeRecord("web", A)], { observeEveryMs: 5 });
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === "converged");

  drift.seen = { appliedGeneration: "edited", observedGeneration: "", error: "" };
  await until(() => bundles.length >= 2);

  assert.equal(bundles[1]?.generation, bundles[0]?.generation);
});

test("a repeatedly failing delivery is logged once per reason, and once on recovery", async (t) => {
  const logged: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (event, fields) =>
      logged.push(`${event} ${String(fields?.["error"])} ${String(fields?.["attempts"])}`),
    info: (event, fields) => {
      if (event === "delivery.converged") logged.push(`${event} ${String(fields?.["attempts"])}`);
    },
  };
  const { fleet, until, delivery } = start(t, haproxyConfig({ deliver: "agents" }), [nodeRecord("web", A)], {
    logger,
  });
  await until(() => (delivery.balancers()[0]?.wantedGeneration ?? "") !== "");
  fleet.connect("edge-1", ["front"]);
  await until(() => fleet.applied.length === 1);

  for (const pid of [11, 12, 13]) fleet.answer("edge-1", { error: `disk full (${pid})` });
  fleet.answer("edge-1", { error: "no such folder" });
  fleet.answer("edge-1");

  assert.deepEqual(logged, [
    "delivery.failed disk full (11) 1",
    "delivery.failed no such folder 4",
    "delivery.converged 4",
  ]);
});

test("the state of a snapshot is delivered without waiting for a log entry", async (t) => {
  const clock = new VirtualClock();
  const { replica, bundles } = start(t, LOCAL, [nodeRecord("web", A)], { clock });
  await clock.advance(1_000);

  replica.nodes.set(`web/${B}`, nodeRecord("web", B));
  replica.installSnapshot();
  await clock.advance(1_000);

  assert.deepEqual(
    bundles.map(({ files }) => files[0]?.text.includes(B)),
    [false, true],
  );
});

test("an applier that throws is logged, and the update is retried", async (t) => {
  const clock = new VirtualClock();
  const { logger, linesOf } = recordingLogger();
  const { applier, delivery } = start(t, LOCAL, [nodeRecord("web", A)], { clock, logger });
  t.mock.method(applier, "apply", () => Promise.reject(new Error("a bug")), { times: 1 });

  await clock.advance(120_000);

  assert.equal(linesOf("delivery.broken").length, 1);
  assert.equal(delivery.balancers()[0]?.proxies[0]?.state, "converged");
});

test("the warnings of a local proxy appear and disappear without an update", async (t) => {
  const clock = new VirtualClock();
  const { bundles, drift, delivery } = start(t, LOCAL, [nodeRecord("web", A)], {
    clock,
    observeEveryMs: 1_000,
  });
  await clock.advance(1_000);
  const appliedGeneration = bundles[0]?.generation ?? "";

  for (const warnings of [["the socket is missing"], []]) {
    drift.seen = { appliedGeneration, observedGeneration: "", error: "", warnings };
    await clock.advance(2_000);
    assert.deepEqual(delivery.balancers()[0]?.proxies[0]?.warnings, warnings);
  }
  assert.equal(bundles.length, 1);
});

test("the history keeps the generation that a lagging proxy runs", async (t) => {
  const clock = new VirtualClock();
  const { replica, fleet, delivery } = start(
    t,
    haproxyConfig({ deliver: "agents", target: null }),
    [nodeRecord("web", A)],
    { clock },
  );
  fleet.connect("a1", ["front"]);
  await clock.advance(1_000);
  fleet.answer("a1");

  for (let port = 1; port <= 20; port++) {
    commitDecision(replica, nodeRecord("web", `10.0.0.3:${port}`));
    await clock.advance(500);
  }

  const kept = delivery.history.generationsOf("front")?.others ?? [];
  assert.deepEqual([kept.length, kept[0]?.generation], [16, fleet.applied[0]?.bundle.generation]);
});

for (const deliver of ["local", "agents"] as const) {
  test(`with deliver: ${deliver}, an update may take as long as the timeouts of its proxy allow`, async (t) => {
    const yaml = `agent: {id: a1, proxies: {front: {path: /f.cfg, validate_timeout: 2m, reload: {command: x, timeout: 1m}}}}`;
    const { agent } = parseConfigText(yaml, "agent.yaml");
    const proxy = {
      balancer: "front",
      kind: "haproxy",
      appliedGeneration: "",
      observedGeneration: "",
      error: "",
    };
    const hello = buildHello(agentIdentity(agent, "1"), agent, [proxy], "", { current: [], former: [] });
    const target = deliver === "local" ? (agent.proxies["front"] ?? null) : null;
    const clock = new VirtualClock();
    const { delivery, fleet } = start(t, haproxyConfig({ deliver, target }), [nodeRecord("web", A)], {
      clock,
      applyMs: 270_000,
    });
    fleet.connect("a1", ["front"], null, {}, decodeHello(create(HelloSchema, hello)).updateTimeouts);
    const line = () => delivery.balancers()[0]?.proxies[0];

    await clock.advance(240_000);
    assert.deepEqual([line()?.state, line()?.error], ["behind", ""]);

    await clock.advance(20_000);
    assert.equal(line()?.error, "The update was not confirmed within 250 s");
  });
}

type Harness = {
  readonly replica: FakeReplica;
  readonly applier: Applier;
  readonly bundles: Bundle[];
  readonly delivery: Delivery;
  readonly fleet: ReturnType<typeof fakeFleet>;
  readonly drift: { seen: Awaited<ReturnType<Applier["observe"]>> | null };
  readonly lead: () => void;
  readonly until: (condition: () => boolean) => Promise<void>;
};

function start(
  t: TestContext,
  balancer: BalancerConfig,
  nodes: readonly NodeRecord[],
  options: {
    readonly isLeader?: boolean;
    readonly observeEveryMs?: number;
    readonly logger?: Logger;
    readonly clock?: Clock;
    readonly applyMs?: number;
  } = {},
): Harness {
  const replica = fakeReplica([balancer], nodes);
  const { clock = systemClock, applyMs } = options;
  const bundles: Bundle[] = [];
  const drift: Harness["drift"] = { seen: null };
  const applier: Applier = {
    apply: async (bundle, signal) => {
      bundles.push(bundle);
      drift.seen = null;
      if (applyMs !== undefined) await clock.sleep(applyMs, signal);
      return outcomeOf(bundle);
    },
    health: async () => HEALTHY_PROXY,
    observe: async () => {
      const generation = bundles.at(-1)?.generation ?? "";
      return drift.seen ?? { appliedGeneration: generation, observedGeneration: "", error: "" };
    },
  };
  let isLeader = options.isLeader ?? true;
  let onLeadership: Parameters<DeliveryOptions["log"]["onLeadership"]>[0] = () => undefined;
  const leadership = () => ({ leaderId: "c1", term: 1, isLeader });
  const fleet = fakeFleet();
  const delivery = new Delivery({
    coordinatorId: "c1",
    envoys: NO_ENVOYS,
    replica,
    fleet: fleet.port,
    log: {
      leadership,
      onLeadership: (callback) => {
        onLeadership = callback;
        return () => undefined;
      },
    },
    clock,
    logger: options.logger ?? silentLogger,
    createApplier: () => applier,
    ...(options.observeEveryMs === undefined ? {} : { observeEveryMs: options.observeEveryMs }),
  });
  t.after(() => delivery.close());
  return {
    replica,
    applier,
    bundles,
    delivery,
    fleet,
    drift,
    lead: () => {
      isLeader = true;
      onLeadership(leadership());
    },
    until: async (condition) => {
      const deadline = performance.now() + 60_000;
      while (!condition()) {
        assert.ok(performance.now() < deadline, "not within 60 s");
        await systemClock.sleep(1);
      }
    },
  };
}

function commitDecision(replica: FakeReplica, node: NodeRecord): void {
  const before = replica.nodes.get(`${node.cluster}/${node.addr}`);
  replica.nodes.set(`${node.cluster}/${node.addr}`, node);
  replica.entry({
    type: "cut",
    transitions: [
      {
        node: { cluster: node.cluster, addr: node.addr },
        epoch: node.epoch,
        from: before?.state ?? "unknown",
        to: node.state,
        cause: "test",
        isConclusive: false,
        ballots: [],
      },
    ],
  });
}

function fakeFleet() {
  const listeners = new Set<FleetListener>();
  const sessions = new Map<string, AgentSession>();
  const applied: { readonly agent: string; readonly bundle: Bundle }[] = [];
  return {
    applied,
    port: {
      sessions: () => [...sessions.values()],
      apply: (agent: string, bundle: Bundle) => {
        if (sessions.get(agent)?.isConnected !== true) return false;
        applied.push({ agent, bundle });
        return true;
      },
      listen: (listener: FleetListener) => {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
    },
    connect: (
      id: string,
      proxies: readonly string[],
      holds: { appliedGeneration: string } | null = null,
      labels: Record<string, string> = {},
      updateTimeouts?: AgentSession["updateTimeouts"],
    ) => {
      const session: AgentSession = {
        process: {},
        id,
        bootId: "1",
        zone: "",
        host: id,
        networkIdentity: "here",
        isConnected: true,
        lastHeartbeatMs: 0,
        selfDoubt: { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: -1 },
        proxies,
        labels,
        updateTimeouts,
        version: "1",
        lostCause: "",
      };
      sessions.set(id, session);
      for (const listener of listeners) listener.onFound?.(session);
      if (holds === null) return;
      const generation = holds.appliedGeneration;
      const outcome = outcomeOf(bundleFixture(generation, { fencing: { term: 0, index: 0 } }));
      for (const listener of listeners) listener.onApplied?.(id, outcome);
    },
    report: (id: string, health: ProxyHealth) => {
      const session = sessions.get(id);
      assert.ok(session);
      sessions.set(id, { ...session, proxyHealth: new Map([["front", health]]) });
    },
    disconnect: (id: string) => {
      const session = sessions.get(id);
      assert.ok(session);
      sessions.set(id, { ...session, isConnected: false });
      for (const listener of listeners) listener.onLost?.(session, "test");
    },
    answer: (id: string, changes: Partial<ApplyOutcome> = {}) => {
      const last = applied.filter((each) => each.agent === id).at(-1);
      assert.ok(last);
      for (const listener of listeners) listener.onApplied?.(id, outcomeOf(last.bundle, changes));
    },
  };
}
