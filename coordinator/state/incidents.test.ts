import assert from "node:assert/strict";
import { test } from "node:test";
import { incidentWords } from "../../common/incident-words.js";
import type { ClusterConfig, TriggerConfig } from "../../common/config/model.js";
import type { NodeState, Overlay } from "../../common/model/node.js";
import { clusterOf, nodeOf } from "../../test/support/cluster-config.js";
import { restore, snapshotOf } from "../../test/support/snapshots.js";
import { nodeChores } from "../decide/housekeeping.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { FEATURE_LEVEL, SINCE } from "./features.js";
import { StateMachine } from "./machine.js";

const START_MS = Date.UTC(2026, 0, 1, 3, 7);
const MINUTE_MS = 60_000;

test("an outage of 200 nodes in a minute is three messages, and each can be read aloud", () => {
  const tier = new Tier(cluster("web", 200));

  for (let second = 0; second < 60; second++) {
    const from = Math.round((second * 200) / 60);
    tier.judge("web", "down", addrs(200).slice(from, Math.round(((second + 1) * 200) / 60)));
    tier.pass(1_000);
  }
  tier.pass(3 * MINUTE_MS);
  tier.judge("web", "healthy", addrs(200));
  tier.pass(10 * MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "33 of 200 nodes of web have been down since 03:07:00 UTC, such as 10.0.0.0:80 (refused). 167 of 200 nodes are healthy.",
    "It got worse. All 200 nodes of web have been down since 03:07:00 UTC, such as 10.0.0.0:80 (refused). No healthy nodes remain.",
    "web is healthy again after 4 min. Up to 200 nodes were down (refused).",
  ]);
});

test("what passes by itself, and what operators do, wakes nobody and leaves nothing behind", () => {
  const tier = new Tier(cluster("web", 3));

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

test("what comes back and goes again is one incident, and told of at its next failure", () => {
  const tier = new Tier(cluster("web", 3));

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

test("a death is told with its own time and cause, not with those of a moment's trouble before it", () => {
  const tier = new Tier(cluster("web", 3));
  tier.judge("web", "degraded", ["10.0.0.2:80"]);
  tier.judge("web", "healthy", ["10.0.0.2:80"]);
  tier.pass(20_000);

  tier.judge("web", "down", addrs(1));
  assert.deepEqual(tier.told("people"), []);
  tier.pass(MINUTE_MS);
  tier.judge("web", "healthy", addrs(1));
  tier.pass(MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "10.0.0.0:80 of web has been down since 03:07:20 UTC (refused). 2 of 3 nodes are healthy.",
    "web is healthy again after 1 min. 10.0.0.0:80 was down (refused).",
  ]);
});

test("clusters that fail together are one message to those who are told of all of them", () => {
  const others = [trigger("others")];
  const tier = new Tier(
    cluster("api", 2),
    cluster("shop", 2),
    cluster("web", 2),
    cluster("zoo", 2, { triggers: others }),
  );

  for (const name of ["api", "shop", "web", "zoo"]) tier.judge(name, "down", addrs(1));
  tier.pass(15 * MINUTE_MS);

  assert.match(tier.told("people").join("\n"), /^3 of 6 nodes of api, shop and web have been down [^\n]+$/);
  assert.match(tier.told("others").join("\n"), /^10.0.0.0:80 of zoo has been down [^\n]+$/);
});

test("an old trouble hides no new one", () => {
  const tier = new Tier(cluster("web", 5));
  tier.judge("web", "down", addrs(1));
  tier.pass(24 * 60 * MINUTE_MS);

  tier.judge("web", "down", addrs(4).slice(1));
  tier.pass(2 * MINUTE_MS);

  assert.match(tier.told("people")[1] ?? "", /^It got worse\. 4 of 5 nodes/);
});

test("whoever waits for an acknowledgement is told without one, and again when it has ended", () => {
  const chief = { ...trigger("chief"), escalateAfterMs: 15 * MINUTE_MS };
  const tier = new Tier(cluster("web", 2, { triggers: [trigger("people"), chief] }));
  tier.judge("web", "down", addrs(1));
  tier.pass(14 * MINUTE_MS);
  assert.deepEqual([tier.told("people").length, tier.told("chief").length], [1, 0]);
  tier.pass(2 * MINUTE_MS);
  assert.match(
    tier.told("chief").join("\n"),
    /^Nobody looks after this yet\. 10.0.0.0:80 of web has been down/,
  );

  const [id = ""] = tier.machine.view.incidents.keys();
  const untilMs = tier.atMs + 60 * MINUTE_MS;
  tier.propose({ type: "acknowledgeIncident", id, untilMs }, "api:anna");
  tier.pass(59 * MINUTE_MS);
  assert.equal(tier.told("people")[1], "anna looks after web until 04:23:00 UTC.");
  assert.equal(tier.told("chief").length, 2);
  tier.pass(2 * MINUTE_MS);
  assert.equal(tier.told("chief").length, 3);

  tier.judge("web", "healthy", addrs(1));
  tier.pass(10 * MINUTE_MS);
  assert.match(tier.told("chief")[3] ?? "", /^web is healthy again after 1 h 17 min\./);
  assert.equal(tier.propose({ type: "acknowledgeIncident", id, untilMs: null }).result.isAccepted, false);
});

test("an incident keeps its name when the cluster that it began with leaves the configuration", () => {
  const shop = cluster("shop", 2);
  const tier = new Tier(cluster("api", 2), shop);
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

test("what operators set aside is not told as healthy again", () => {
  const tier = new Tier(cluster("web", 2));
  tier.judge("web", "down", addrs(1));
  tier.pass(2 * MINUTE_MS);

  tier.setAside("web", addrs(1), { kind: "maintenance", reason: "", untilMs: null });
  tier.pass(10 * MINUTE_MS);

  assert.match(
    tier.told("people").at(-1) ?? "",
    /^web: over after 2 min[^,]*, because the node that failed is set aside\. /,
  );
});

test("an incident that lasts writes nothing into the log", () => {
  const tier = new Tier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.pass(10 * MINUTE_MS);
  const { index } = tier.machine.view;

  tier.pass(24 * 60 * MINUTE_MS);

  assert.equal(tier.machine.view.index, index);
});

test("a snapshot keeps incidents, and before all members know them there are none", () => {
  const tier = new Tier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.pass(MINUTE_MS);
  const restored = restore(snapshotOf(tier.machine));
  assert.deepEqual([...restored.view.incidents], [...tier.machine.view.incidents]);
  assert.equal(restored.view.incidents.size, 1);

  const older = new Tier(cluster("web", 3), SINCE.incidents - 1);
  older.judge("web", "down", addrs(2));
  older.pass(MINUTE_MS);
  assert.equal(older.machine.view.incidents.size, 0);
});

test("who could not be told yet gets one message with the newest", () => {
  const tier = new Tier(cluster("web", 3));
  tier.judge("web", "down", addrs(2));
  tier.wait(MINUTE_MS);
  tier.judge("web", "healthy", addrs(2));
  tier.wait(MINUTE_MS);

  assert.deepEqual(tier.told("people"), [
    "web is healthy again after 1 min. 10.0.0.0:80 and 10.0.0.1:80 were down (refused).",
  ]);
});

function addrs(count: number): readonly string[] {
  return Array.from({ length: count }, (_, at) => `10.0.0.${at}:80`);
}

function trigger(id: string): TriggerConfig {
  const action = { type: "notify", via: "url", url: "http://x", timeoutMs: 1_000, retries: 0 } as const;
  return { id, on: ["incident"], throttleMs: 0, env: {}, actions: [action] };
}

function cluster(name: string, count: number, wish: Partial<ClusterConfig> = {}): ClusterConfig {
  return clusterOf({
    ...{ name, nodes: addrs(count).map((addr) => nodeOf(addr)), triggers: [trigger("people")] },
    ...wish,
  });
}

/** A state machine whose leader does its chores. */
class Tier {
  readonly machine = new StateMachine();
  atMs = START_MS;

  constructor(...clusters: readonly (ClusterConfig | number)[]) {
    const configs = clusters.filter((each) => typeof each !== "number");
    const level = clusters.find((each) => typeof each === "number") ?? FEATURE_LEVEL;
    this.propose({ type: "raiseFeatureLevel", level, version: "1" });
    const config = { clusters: Object.fromEntries(configs.map((each) => [each.name, each])), balancers: {} };
    this.propose({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
    for (const { name, nodes } of configs)
      this.judge(
        name,
        "healthy",
        nodes.map(({ addr }) => addr),
      );
  }

  propose(command: Command, by = "leader") {
    const payload = encodeCommand({ atMs: this.atMs, by, command });
    return this.machine.apply({ index: this.machine.view.index + 1, term: 1, payload });
  }

  judge(cluster: string, to: NodeState, nodes: readonly string[]): void {
    const transitions = nodes.flatMap((addr) => {
      const node = this.machine.view.nodes.get(`${cluster}/${addr}`);
      const { epoch = 0, state: from = "unknown" } = node ?? {};
      const cause = to === "down" ? "refused" : "";
      return [{ node: { cluster, addr }, epoch, from, to, cause, isConclusive: true, ballots: [] }];
    });
    assert.equal(this.propose({ type: "cut", transitions }).result.isAccepted, true);
  }

  setAside(cluster: string, nodes: readonly string[], overlay: Overlay): void {
    for (const addr of nodes) this.propose({ type: "setOverlay", node: { cluster, addr }, overlay });
  }

  /** Second by second; whoever is told has got it at once. */
  pass(spanMs: number): void {
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      this.wait(1_000);
      for (const { id, outcome } of [...this.machine.view.runs.values()]) {
        if (outcome !== "pending") continue;
        this.propose({ type: "startRun", runId: id });
        const end = { exitCode: null, signal: null, outputTail: "", error: "", isSuccess: true };
        this.propose({ type: "finishRun", runId: id, retryAtMs: null, ...end });
      }
    }
  }

  /** The same where nobody can be told. */
  wait(spanMs: number): void {
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      this.atMs += 1_000;
      for (const { command } of nodeChores(this.machine.view, this.atMs)) this.propose(command);
    }
  }

  told(id: string): readonly string[] {
    const { runs } = this.machine.view;
    return [...runs.values()]
      .filter((run) => run.trigger === id)
      .flatMap(({ event }) =>
        event.incident === undefined ? [] : [incidentWords(event.incident, event.atMs).text],
      );
  }
}
