import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { RunOn, TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import { clusterOf, triggerOf } from "../../../test/support/cluster-config.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { FEATURE_LEVEL } from "../features.js";
import { StateMachine } from "../machine.js";
import type { RunRecord } from "../model.js";

const A = "10.0.0.1:80";
const B = "10.0.0.2:80";
const ON_WEB: RunOn = { kind: "agents", labels: { role: "web" }, commands: [{ name: "reload", retries: 0 }] };

test("each agent with the labels has a run of its own, and no other host has one", () => {
  const tier = new Tier(ON_WEB).agent("a1").agent("a2").agent("db", { role: "db" });

  tier.add(A);

  assert.deepEqual(tier.runs(), ["agent a1 pending 1", "agent a2 pending 1"]);
});

test("a host that was offline gets one run with the latest state", () => {
  const tier = new Tier(ON_WEB).agent("a1").agent("a2");
  tier.add(A);
  tier.finish("a1");
  tier.propose({ type: "agentLost", agentId: "a2", bootId: "b1", cause: "test" });

  tier.add(B);
  for (const port of [81, 82, 83]) tier.add(`10.0.0.3:${port}`);

  assert.deepEqual(tier.runs(), ["agent a1 succeeded 0", "agent a2 pending 5", "agent a1 pending 5"]);
});

test("a newer event supersedes a run that waits for a retry", () => {
  const tier = new Tier(ON_WEB).agent("a1");
  tier.add(A);
  tier.finish("a1", { isSuccess: false, retryAtMs: tier.atMs + 1_000 });

  tier.add(B);

  assert.deepEqual(tier.runs(), ["agent a1 failed 0", "agent a1 pending 2"]);
});

test("events about different nodes are not merged, and the newest comes last", () => {
  const tier = new Tier(ON_WEB, { on: ["state"] }).agent("a1");
  for (const addr of [A, B]) tier.add(addr);

  tier.cut(A, "down");
  tier.cut(B, "down");
  tier.cut(A, "healthy");

  const delivered = tier.records().map(({ event }) => [event.node?.addr, event.node?.to]);
  assert.deepEqual(delivered, [
    [B, "down"],
    [A, "healthy"],
  ]);
});

test("with a throttle, events about all nodes are merged into one run per host", () => {
  const tier = new Tier(ON_WEB, { on: ["state"], throttleMs: 60_000 }).agent("a1");
  for (const addr of [A, B]) tier.add(addr);

  tier.cut(A, "down");
  tier.cut(B, "down");
  tier.finish("a1");
  tier.cut(A, "healthy");
  tier.cut(B, "healthy");

  const [first, second, ...others] = tier.records();
  assert.deepEqual([first?.event.node?.addr, second?.event.node?.addr, others], [B, B, []]);
  assert.equal(second?.notBeforeMs, tier.atMs + 60_000);
});

test("a manual run executes on each host", () => {
  const tier = new Tier(ON_WEB).agent("a1").agent("a2").agent("db", { role: "db" });

  tier.propose({ type: "runTrigger", cluster: "web", trigger: "t" });

  assert.deepEqual(tier.runs(), ["agent a1 pending 0", "agent a2 pending 0"]);
});

test("an incident creates a run on each host, and a later phase replaces a pending one", () => {
  const tier = new Tier(ON_WEB, { on: ["incident"] }).agent("a1").agent("a2");
  tier.add(A);
  tier.cut(A, "down");
  tier.pass(60_000);
  tier.finish("a1");

  tier.cut(A, "healthy");
  tier.pass(600_000);

  const delivered = tier.records().map(({ host, event }) => `${host?.id} ${event.incident?.phase}`);
  assert.deepEqual(delivered, ["a1 opened", "a2 over", "a1 over"]);
});

test("a new host gets a run with the current state, once it has the command", () => {
  const tier = new Tier(ON_WEB).agent("a1");
  tier.add(A);
  tier.finish("a1");

  tier.agent("a2", { role: "web" }, []);
  const without = tier.runs();
  tier.agent("a2");
  tier.agent("a2");

  assert.deepEqual(without, ["agent a1 succeeded 0"]);
  assert.deepEqual(tier.runs(), ["agent a1 succeeded 0", "agent a2 pending 1"]);
});

test("a pending run fails when its host is removed or loses its labels", () => {
  const tier = new Tier(ON_WEB).agent("a1").agent("a2");
  tier.add(A);
  tier.propose({ type: "agentLost", agentId: "a1", bootId: "b1", cause: "test" });

  tier.propose({ type: "removeAgent", agentId: "a1" });
  tier.agent("a2", { role: "db" });

  assert.deepEqual(tier.runs(), ["agent a1 failed 0", "agent a2 failed 0"]);
  assert.match(tier.records()[0]?.error ?? "", /no longer runs on agent a1/);
});

test("with run_on coordinators each member has a run, and a new member gets the current state", () => {
  const tier = new Tier({ kind: "coordinators" });
  tier.add(A);
  const alone = tier.records().map(({ host }) => host);

  tier.member("c1").member("c2");

  assert.deepEqual(alone, [undefined], "one that stands alone leads");
  assert.deepEqual(tier.runs().slice(1), ["coordinator c1 pending 1", "coordinator c2 pending 1"]);
});

test("runs have no host until all coordinators support run_on", () => {
  const tier = new Tier(ON_WEB, {}, 9).agent("a1");
  tier.add(A);
  const before = tier.records().map(({ host }) => host);

  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });

  assert.deepEqual(before, [undefined]);
  assert.deepEqual(tier.runs().slice(1), ["agent a1 pending 1"]);
});

class Tier {
  readonly machine = new StateMachine();
  atMs = 1_000_000;

  constructor(runOn: RunOn, more: Partial<TriggerConfig> = {}, level = FEATURE_LEVEL) {
    this.propose({ type: "raiseFeatureLevel", level, version: "1" });
    const triggers = [{ ...triggerOf("t", ["nodes"]), runOn, ...more }];
    const web = clusterOf({ name: "web", nodes: [], checks: [], passWithoutChecks: true, triggers });
    const config: ReplicatedConfig = { clusters: { web }, balancers: {} };
    const text = { yaml: "x", source: "file", fileHash: "x", ifRevision: null } as const;
    this.propose({ type: "applyConfig", config, ...text });
  }

  propose(command: Command): void {
    const index = this.machine.view.index + 1;
    const payload = encodeCommand({ atMs: this.atMs, by: "test", command });
    const { result } = this.machine.apply({ index, term: 1, payload });
    assert.deepEqual(result, { isAccepted: true });
  }

  agent(id: string, labels: Readonly<Record<string, string>> = { role: "web" }, commands = ["reload"]): this {
    const place = { bootId: "b1", host: id, zone: "z", version: "1", proxies: [] };
    this.propose({ type: "agentFound", agent: { id, ...place, labels, commands } });
    return this;
  }

  member(id: string): this {
    const place = { raftAddress: `${id}:1`, agentAddress: `${id}:2`, httpAddress: "", networkIdentity: id };
    const member = { id, ...place, version: "1", diskId: id, featureLevel: FEATURE_LEVEL };
    this.propose({ type: "setMember", member });
    return this;
  }

  add(addr: string): void {
    this.propose({ type: "addNode", node: { cluster: "web", addr }, attributes: {}, isIdempotent: false });
  }

  cut(addr: string, to: "down" | "healthy"): void {
    const node = this.machine.view.nodes.get(`web/${addr}`);
    assert.ok(node !== undefined);
    const { epoch, state: from } = node;
    const why = { cause: "test", isConclusive: false, ballots: [] };
    const transitions = [{ node: { cluster: "web", addr }, epoch, from, to, ...why }];
    this.propose({ type: "cut", transitions });
  }

  /** Advances the time and evaluates the cluster again. */
  pass(durationMs: number): void {
    this.atMs += durationMs;
    this.propose({ type: "rotate", clusters: ["web"] });
  }

  /** Starts and finishes the agent's pending run. */
  finish(agentId: string, end: { isSuccess: boolean; retryAtMs: number | null } = SUCCESS): void {
    const run = this.records().find(({ host, outcome }) => host?.id === agentId && outcome === "pending");
    const runId = run?.id ?? "";
    this.propose({ type: "startRun", runId });
    const output = { exitCode: 0, signal: null, outputTail: "", error: "" };
    this.propose({ type: "finishRun", runId, attempt: 1, ...output, ...end });
  }

  records(): readonly RunRecord[] {
    return [...this.machine.view.runs.values()];
  }

  /** Each run's host, outcome and number of nodes. */
  runs(): readonly string[] {
    return this.records().map(
      ({ host, outcome, event }) => `${host?.kind} ${host?.id} ${outcome} ${event.allAddrs.length}`,
    );
  }
}

const SUCCESS = { isSuccess: true, retryAtMs: null };
