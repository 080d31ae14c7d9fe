import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { NodeState } from "../../../common/model/node.js";
import { clusterOf, nodeOf } from "../../../test/support/cluster-config.js";
import { IncidentTier } from "../../../test/support/incident-tier.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { incidentView } from "../../api/views/incident.js";
import { FEATURE_LEVEL, SINCE } from "../features.js";
import { longTest } from "../../../test/support/effort.js";

const MINUTE_MS = 60_000;
const BEGAN = "The incident began at 03:07:00 UTC.";

test("an outage of 200 nodes within a minute sends three readable messages", () => {
  const tier = new IncidentTier(cluster("web", 200));

  for (let second = 0; second < 60; second++) {
    const from = Math.round((second * 200) / 60);
    tier.judge("web", "down", addrs(200).slice(from, Math.round(((second + 1) * 200) / 60)));
    tier.pass(1_000);
  }
  tier.pass(3 * MINUTE_MS);
  tier.judge("web", "healthy", addrs(200));
  tier.pass(10 * MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "10.0.0.0:80, 10.0.0.1:80 and 10.0.0.2:80 in web are down (refused); 30 more nodes are unhealthy. 167 of 200 nodes are healthy. The incident began at 03:07:00 UTC.",
    "Update: 10.0.0.0:80, 10.0.0.1:80 and 10.0.0.2:80 in web are down (refused); 197 more nodes are unhealthy. No healthy nodes remain. The incident began at 03:07:00 UTC.",
    "The incident in web was resolved after 4 min. At the worst point, 10.0.0.0:80, 10.0.0.1:80 and 10.0.0.2:80 in web were down (refused); 197 more nodes were unhealthy.",
  ]);
});

test("brief failures and nodes in maintenance send no message and leave no incident", () => {
  const tier = new IncidentTier(cluster("web", 3));

  tier.judge("web", "down", addrs(1));
  tier.pass(5_000);
  tier.judge("web", "healthy", addrs(1));
  tier.pass(5 * MINUTE_MS);
  tier.setAside("web", addrs(1), { kind: "maintenance", reason: "new disk", untilMs: null });
  tier.judge("web", "down", addrs(1));
  tier.pass(5 * MINUTE_MS);

  assert.deepEqual(tier.told("people"), []);
  assert.equal(tier.machine.view.incidents.size, 0);
});

test("a flapping node is one incident, which is reported when it fails again", () => {
  const tier = new IncidentTier(cluster("web", 3));

  for (let round = 0; round < 4; round++) {
    tier.judge("web", "down", addrs(1));
    tier.pass(6_000);
    tier.judge("web", "healthy", addrs(1));
    tier.pass(6_000);
  }
  tier.pass(15 * MINUTE_MS);

  assert.equal(tier.told("people").length, 2);
  assert.equal(tier.machine.view.incidents.size, 1);
});

test("a node that goes down is reported with its own time and cause, not those of an earlier brief degradation", () => {
  const tier = new IncidentTier(cluster("web", 3));
  tier.judge("web", "degraded", ["10.0.0.2:80"]);
  tier.judge("web", "healthy", ["10.0.0.2:80"]);
  tier.pass(20_000);

  tier.judge("web", "down", addrs(1));
  assert.deepEqual(tier.told("people"), []);
  tier.pass(MINUTE_MS);
  tier.judge("web", "healthy", addrs(1));
  tier.pass(MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "10.0.0.0:80 in web is down (refused). 2 of 3 nodes are healthy. The incident began at 03:07:20 UTC.",
    "The incident in web was resolved after 1 min. At the worst point, 10.0.0.0:80 in web was down (refused).",
  ]);
});

test("an incident does not begin with another node that had recovered, once all coordinators support that", () => {
  const message = (level: number, first: string): string => {
    const tier = new IncidentTier(cluster("web", 3), cluster("api", 3), level);
    tier.judge(first, "down", ["10.0.0.2:80"]);
    tier.pass(3_000);
    tier.judge(first, "healthy", ["10.0.0.2:80"]);
    tier.pass(12_000);
    tier.judge("web", "down", addrs(1));
    tier.pass(MINUTE_MS);
    return tier.told("people")[0] ?? "";
  };

  assert.match(message(FEATURE_LEVEL, "web"), /began at 03:07:15 UTC/);
  assert.match(message(FEATURE_LEVEL, "api"), /began at 03:07:15 UTC/);
  assert.match(message(SINCE.incidentRestarts - 1, "web"), /began at 03:07:00 UTC/);
});

test("nodes that take turns to fail briefly are reported", () => {
  const tier = new IncidentTier(cluster("web", 4));

  for (const addr of addrs(4)) {
    tier.judge("web", "down", [addr]);
    tier.pass(6_000);
    tier.judge("web", "healthy", [addr]);
    tier.pass(6_000);
  }

  assert.equal(tier.told("people").length, 1);
});

test("the start of panic mode does not claim that nodes are in rotation that never were", () => {
  const tier = new IncidentTier(cluster("web", 2));

  tier.judge("web", "down", addrs(2));

  const panic = tier.machine.view.events.find(({ type }) => type === "panic");
  assert.match(panic?.message ?? "", /nodes that never passed a check stay out$/);
});

test("clusters that fail together and have the same triggers share one message", () => {
  const others = [trigger("others")];
  const tier = new IncidentTier(
    cluster("api", 2),
    cluster("shop", 2),
    cluster("web", 2),
    cluster("zoo", 2, { triggers: others }),
  );

  for (const name of ["api", "shop", "web", "zoo"]) tier.judge(name, "down", addrs(1));
  tier.pass(15 * MINUTE_MS);

  const down = (name: string): string =>
    `10.0.0.0:80 in ${name} is down (refused). 1 of 2 nodes of ${name} is healthy. `;
  assert.deepEqual(tier.told("people"), [`${down("api")}${down("shop")}${down("web")}${BEGAN}`]);
  assert.deepEqual(tier.told("others"), [
    `10.0.0.0:80 in zoo is down (refused). 1 of 2 nodes is healthy. ${BEGAN}`,
  ]);
});

longTest("a long-running incident does not hide new failures", () => {
  const tier = new IncidentTier(cluster("web", 5));
  tier.judge("web", "down", addrs(1));
  tier.pass(24 * 60 * MINUTE_MS);

  tier.judge("web", "down", addrs(4).slice(1));
  tier.pass(2 * MINUTE_MS);

  assert.match(
    tier.told("people")[1] ?? "",
    /^Update: .*; 1 more node is unhealthy\. 1 of 5 nodes is healthy/,
  );
});

test("a second node that fails later is named in an update, once all coordinators support that", () => {
  const messages = (level: number): readonly string[] => {
    const tier = new IncidentTier(cluster("web", 10), level);
    tier.judge("web", "down", addrs(1));
    tier.pass(2 * MINUTE_MS);
    tier.judge("web", "down", ["10.0.0.1:80"]);
    tier.pass(30 * MINUTE_MS);
    return tier.told("people");
  };

  assert.deepEqual(messages(FEATURE_LEVEL).slice(1), [
    `Update: 10.0.0.0:80 and 10.0.0.1:80 in web are down (refused). 8 of 10 nodes are healthy. ${BEGAN}`,
  ]);
  assert.equal(messages(SINCE.incidentUpdates - 1).length, 1);
});

test("a node that recovers sends no message, and another one that fails in its place does", () => {
  const tier = new IncidentTier(cluster("web", 10));
  tier.judge("web", "down", addrs(2));
  tier.pass(2 * MINUTE_MS);
  tier.judge("web", "healthy", addrs(1));
  tier.pass(10 * MINUTE_MS);
  assert.equal(tier.told("people").length, 1);
  const [incident] = tier.machine.view.incidents.values();
  assert.ok(incident !== undefined);
  assert.equal(
    incidentView(tier.machine.view, incident, tier.atMs, { clusters: null })?.text,
    `10.0.0.1:80 in web is down (refused). 9 of 10 nodes are healthy. ${BEGAN}`,
  );

  tier.judge("web", "down", ["10.0.0.7:80"]);
  tier.pass(2 * MINUTE_MS);

  assert.match(tier.told("people")[1] ?? "", /^Update: 10.0.0.1:80 and 10.0.0.7:80 in web are down/);
});

test("with many failed nodes, an update needs twice as many as were reported or have remained", () => {
  const tier = new IncidentTier(cluster("web", 200));
  const messagesAfter = (to: NodeState, from: number, until: number): number => {
    tier.judge("web", to, addrs(until).slice(from));
    tier.pass(6 * MINUTE_MS);
    return tier.told("people").length;
  };

  assert.equal(messagesAfter("down", 0, 10), 1);
  assert.equal(messagesAfter("down", 10, 19), 1);
  assert.equal(messagesAfter("down", 19, 80), 2);
  assert.equal(messagesAfter("healthy", 1, 80), 2);
  assert.equal(messagesAfter("down", 100, 101), 3);
});

test("an escalation trigger fires without an acknowledgement, and again when the acknowledgement expires", () => {
  const chief = { ...trigger("chief"), escalateAfterMs: 15 * MINUTE_MS };
  const tier = new IncidentTier(cluster("web", 2, { triggers: [trigger("people"), chief] }));
  tier.judge("web", "down", addrs(1));
  tier.pass(14 * MINUTE_MS);
  assert.deepEqual([tier.told("people").length, tier.told("chief").length], [1, 0]);
  tier.pass(2 * MINUTE_MS);
  assert.match(tier.told("chief").join("\n"), /^Not acknowledged: 10.0.0.0:80 in web is down/);

  const [id = ""] = tier.machine.view.incidents.keys();
  const untilMs = tier.atMs + 60 * MINUTE_MS;
  tier.propose({ type: "acknowledgeIncident", id, untilMs }, "api:anna");
  tier.pass(59 * MINUTE_MS);
  assert.equal(
    tier.told("people")[1],
    "anna acknowledged the incident in web. Escalation is paused until 04:23:00 UTC.",
  );
  assert.equal(tier.told("chief").length, 2);
  tier.pass(2 * MINUTE_MS);
  assert.equal(tier.told("chief").length, 3);

  tier.judge("web", "healthy", addrs(1));
  tier.pass(10 * MINUTE_MS);
  assert.match(tier.told("chief")[3] ?? "", /^The incident in web was resolved after 1 h 17 min\./);
  assert.equal(tier.propose({ type: "acknowledgeIncident", id, untilMs: null }).result.isAccepted, false);
});

test("an incident keeps its name when the cluster that it began with leaves the configuration", () => {
  const shop = cluster("shop", 2);
  const tier = new IncidentTier(cluster("api", 2), shop);
  for (const name of ["api", "shop"]) tier.judge(name, "down", addrs(1));
  tier.pass(2 * MINUTE_MS);

  const config = { clusters: { shop }, balancers: {} };
  tier.propose({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
  tier.judge("shop", "healthy", addrs(2));
  tier.pass(10 * MINUTE_MS);

  const news = [...tier.machine.view.runs.values()].map(({ event }) => event.incident);
  assert.deepEqual(
    news.map((each) => [each?.phase, each?.began]),
    [
      ["opened", "api"],
      ["over", "api"],
    ],
  );
});

test("a node that an operator set aside is not reported as healthy", () => {
  const tier = new IncidentTier(cluster("web", 2));
  tier.judge("web", "down", addrs(1));
  tier.pass(2 * MINUTE_MS);

  tier.setAside("web", addrs(1), { kind: "maintenance", reason: "", untilMs: null });
  tier.pass(10 * MINUTE_MS);

  assert.match(
    tier.told("people").at(-1) ?? "",
    /^The incident in web was resolved after 2 min.* 1 unhealthy node is set aside\.$/,
  );
});

test("an unchanged open incident writes nothing to the log", () => {
  const tier = new IncidentTier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.pass(10 * MINUTE_MS);
  const { index } = tier.machine.view;

  tier.pass(24 * 60 * MINUTE_MS);

  assert.equal(tier.machine.view.index, index);
});

test("incidents survive a snapshot, and do not exist until all coordinators support them", () => {
  const tier = new IncidentTier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.pass(MINUTE_MS);
  const restored = restoreMachine(snapshotOf(tier.machine));
  assert.deepEqual([...restored.view.incidents], [...tier.machine.view.incidents]);
  assert.equal(restored.view.incidents.size, 1);

  const older = new IncidentTier(cluster("web", 3), SINCE.incidents - 1);
  older.judge("web", "down", addrs(2));
  older.pass(MINUTE_MS);
  assert.equal(older.machine.view.incidents.size, 0);
});

test("a receiver with an undelivered message gets only the latest state", () => {
  const tier = new IncidentTier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.wait(MINUTE_MS);
  tier.judge("web", "healthy", addrs(2));
  tier.wait(MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "The incident in web was resolved after 1 min. At the worst point, 10.0.0.0:80 and 10.0.0.1:80 in web were down (refused).",
  ]);
});

function addrs(count: number): readonly string[] {
  return Array.from({ length: count }, (_, at) => `10.0.0.${at}:80`);
}

function trigger(id: string): TriggerConfig {
  const action = { type: "notify", via: "url", url: "http://x", timeoutMs: 1_000, retries: 0 } as const;
  return { id, on: ["incident"], throttleMs: 0, env: {}, actions: [action] };
}

function cluster(name: string, count: number, overrides: Partial<ClusterConfig> = {}): ClusterConfig {
  return clusterOf({
    name,
    nodes: addrs(count).map((addr) => nodeOf(addr)),
    triggers: [trigger("people")],
    ...overrides,
  });
}
