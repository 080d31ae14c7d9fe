import assert from "node:assert/strict";
import { test } from "node:test";
import { Listeners } from "../../../common/async/listeners.js";
import type { ScheduledNode } from "../../../common/model/assignment.js";
import { createLogger } from "../../../common/logging/logger.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Observation } from "../../../common/model/observation.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { PASSED, TIMED_OUT, aCluster, aNode, aReport } from "../../../test/support/decision-fixtures.js";
import type { AgentSession, Fleet, FleetListener } from "../../fleet/fleet.js";
import { DecisionLoop } from "./decision-loop.js";
import type { AppliedEntry, Replica } from "../../replica/replica.js";
import { encodeCommand } from "../../state/codec.js";
import type { Command } from "../../state/commands.js";
import { captureSnapshot, StateMachine } from "../../state/machine.js";

const NODE = aNode(1);
const NO_OVERLOAD = { level: 0, cause: "", loopDelayP99Ms: 1, cpuPressure: 0 };

/** The decision loop with the real state machine and fakes for all I/O. */
class Fixture {
  readonly clock = new VirtualClock();
  readonly machine = new StateMachine();
  readonly commands: Command[] = [];
  readonly probes: NodeRef[] = [];
  readonly sessions = new Map<string, AgentSession>();
  assigned: readonly ScheduledNode[] = [];
  isLeader = true;
  canReach = true;
  /** Agents that received a probe request. */
  readonly probedAgents: string[] = [];
  failures = 0;
  localAgent: string | null = null;
  readonly replaced = new Listeners();
  readonly loop: DecisionLoop;
  readonly #applied = new Set<(entry: AppliedEntry) => void>();
  readonly #leading = new Set<(leadership: { leaderId: string; term: number; isLeader: boolean }) => void>();
  #listener: FleetListener = {};

  readonly logged: Record<string, unknown>[] = [];

  constructor(addrs: readonly string[] = [NODE.addr]) {
    this.commit({ type: "initialise", clusterId: "test" });
    const nodes = addrs.map((addr) => ({ addr, attributes: {}, isDisabled: false, isSpare: false }));
    const config = { clusters: { web: aCluster({ nodes }) }, balancers: {} };
    this.commit({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "1", ifRevision: null });
    this.loop = new DecisionLoop({
      coordinatorId: "c1",
      replica: this.#replica(),
      fleet: this.#fleet(),
      schedule: {
        assign: (assigned) => (this.assigned = assigned),
        probe: ({ node }) => void this.probes.push(node),
        selfDoubt: () => NO_OVERLOAD,
      },
      log: {
        leadership: () => ({ leaderId: "c1", term: 1, isLeader: this.isLeader }),
        onLeadership: (callback) => subscribe(this.#leading, callback),
        members: () => ["c1"],
      },
      clock: this.clock,
      logger: createLogger({
        program: "test",
        write: (line) => void this.logged.push(JSON.parse(line) as Record<string, unknown>),
        isTextFormat: false,
      }),
    });
  }

  commit(command: Command): AppliedEntry {
    const index = this.machine.view.index + 1;
    const payload = encodeCommand({ atMs: this.clock.wallMs(), by: "test", command });
    const applied = this.machine.apply({ index, term: 1, payload });
    for (const callback of this.#applied) callback(applied);
    return applied;
  }

  connect(isConnected: boolean): void {
    const session: AgentSession = {
      process: {},
      id: "a1",
      bootId: "boot1",
      zone: "z1",
      host: "h1",
      labels: {},
      version: "1",
      networkIdentity: "here",
      isConnected,
      lostCause: isConnected ? "" : "the stream broke",
      lastHeartbeatMs: this.clock.monotonicMs(),
      selfDoubt: NO_OVERLOAD,
      proxies: [],
    };
    this.sessions.set("a1", session);
    this.localAgent = "a1";
    if (isConnected) this.#listener.onFound?.(session);
    else this.#listener.onLost?.(session, session.lostCause);
  }

  lead(isLeader: boolean): void {
    this.isLeader = isLeader;
    for (const callback of this.#leading) callback({ leaderId: "c1", term: 2, isLeader });
  }

  agentSees(observation: Observation, consecutive: number): void {
    this.#listener.onReports?.("a1", [aReport(NODE, observation, this.clock.monotonicMs(), { consecutive })]);
  }

  ownSees(observation: Observation, consecutive: number): void {
    this.loop.onOwnReports([aReport(NODE, observation, this.clock.monotonicMs(), { consecutive })]);
  }

  get state(): string {
    return this.machine.view.nodes.get(`web/${NODE.addr}`)?.state ?? "gone";
  }

  count(type: Command["type"]): number {
    return this.commands.filter((command) => command.type === type).length;
  }

  #replica(): Replica {
    return {
      state: this.machine.view,
      propose: async (command) => {
        this.commands.push(command);
        await this.clock.sleep(2);
        if (this.failures-- > 0) throw new Error("not now");
        const { result, position } = this.commit(command);
        return { result, position };
      },
      onApplied: (callback) => subscribe(this.#applied, callback),
      onReplaced: this.replaced.add,
      readBarrier: async () => undefined,
    };
  }

  #fleet(): Fleet {
    return {
      sessions: () => [...this.sessions.values()],
      localAgentOf: () => this.localAgent,
      canReach: () => this.canReach,
      remoteObserversOf: () => [...this.sessions.values()].filter(({ id }) => id !== this.localAgent),
      probe: (agent) => void this.probedAgents.push(agent),
      apply: () => false,
      run: () => false,
      listen: (listener) => {
        this.#listener = listener;
        return () => (this.#listener = {});
      },
    };
  }
}

function subscribe<Callback>(set: Set<Callback>, callback: Callback): () => void {
  set.add(callback);
  return () => void set.delete(callback);
}

/** Reports a pass every second until the node is healthy and the leader has warmed up. */
async function settled(
  fixture: Fixture,
  see: (observation: Observation, consecutive: number) => void,
): Promise<void> {
  for (let run = 1; run <= 8; run++) {
    see(PASSED, run);
    await fixture.clock.advance(1_000);
  }
  assert.equal(fixture.state, "healthy");
}

test("the coordinator checks a node without an agent and commits the result", async () => {
  const fixture = new Fixture();
  await fixture.clock.advance(10);
  assert.deepEqual(
    fixture.assigned.map(({ node }) => node),
    [NODE],
  );
  await settled(fixture, (observation, consecutive) => fixture.ownSees(observation, consecutive));

  for (const consecutive of [1, 2, 3]) fixture.ownSees(TIMED_OUT, consecutive);
  await fixture.clock.advance(20);

  assert.equal(fixture.state, "down");
  assert.equal(fixture.machine.view.cuts.at(-1)?.transitions[0]?.ballots[0]?.voter, "c1");
  assert.deepEqual(fixture.loop.holdReasonOf(NODE), "");
  assert.equal(fixture.loop.evidenceOf(NODE)[0]?.observer, "coordinator:c1");
  fixture.loop.close();
  assert.equal(fixture.clock.pendingTimers, 0);
});

test("the coordinator checks a node with an agent only while it is suspect or down", async () => {
  const fixture = new Fixture();
  fixture.connect(true);
  await settled(fixture, (observation, consecutive) => fixture.agentSees(observation, consecutive));
  assert.deepEqual(fixture.assigned, []);
  assert.deepEqual(fixture.probes, []);

  fixture.agentSees(TIMED_OUT, 1);
  await fixture.clock.advance(2);
  assert.deepEqual(fixture.probes, [NODE]);
  for (const consecutive of [2, 3]) fixture.agentSees(TIMED_OUT, consecutive);
  await fixture.clock.advance(50);
  assert.match(fixture.loop.holdReasonOf(NODE), /waiting for the coordinator probe \(0 of 3 failures\)/);
  for (const consecutive of [1, 2, 3]) fixture.ownSees(TIMED_OUT, consecutive);
  await fixture.clock.advance(20);

  assert.equal(fixture.state, "down");
  assert.deepEqual(
    fixture.assigned.map(({ node }) => node),
    [NODE],
  );
  fixture.loop.close();
});

test("a lost agent is committed after the grace period, and the coordinator takes over its checks", async () => {
  const fixture = new Fixture();
  fixture.connect(true);
  await settled(fixture, (observation, consecutive) => fixture.agentSees(observation, consecutive));
  assert.equal(fixture.machine.view.agents.get("a1")?.state, "connected");

  fixture.connect(false);
  await fixture.clock.advance(100);
  assert.deepEqual(
    fixture.assigned.map(({ node }) => node),
    [NODE],
  );
  for (let run = 1; run <= 5; run++) {
    fixture.ownSees(PASSED, run);
    await fixture.clock.advance(1_000);
  }

  assert.equal(fixture.machine.view.agents.get("a1")?.state, "lost");
  assert.equal(fixture.count("agentLost"), 1);
  assert.equal(fixture.state, "healthy");
  assert.equal(fixture.count("cut"), 1);
  fixture.loop.close();
});

test("an override expires automatically", async () => {
  const fixture = new Fixture();
  const untilMs = fixture.clock.wallMs() + 3_000;
  fixture.commit({ type: "setOverlay", node: NODE, overlay: { kind: "drain", reason: "", untilMs } });

  await fixture.clock.advance(2_900);
  assert.equal(fixture.count("setOverlay"), 0);
  await fixture.clock.advance(1_500);

  assert.equal(fixture.count("setOverlay"), 1);
  assert.equal(fixture.machine.view.nodes.get(`web/${NODE.addr}`)?.overlay, null);
  fixture.loop.close();
});

test("a decision that fails to commit is proposed again after a delay", async () => {
  const fixture = new Fixture();
  fixture.failures = 1;
  for (const consecutive of [1, 2]) fixture.ownSees(PASSED, consecutive);

  await fixture.clock.advance(200);
  assert.equal(fixture.count("cut"), 1);
  await fixture.clock.advance(300);

  assert.equal(fixture.count("cut"), 2);
  assert.equal(fixture.state, "healthy");
  fixture.loop.close();
});

test("a follower commits nothing until it becomes the leader", async () => {
  const fixture = new Fixture();
  fixture.lead(false);
  fixture.connect(true);
  for (const consecutive of [1, 2]) fixture.agentSees(PASSED, consecutive);
  await fixture.clock.advance(500);
  assert.equal(fixture.commands.length, 0);

  fixture.lead(true);
  await fixture.clock.advance(500);
  assert.deepEqual(fixture.commands.map((command) => command.type).sort(), ["agentFound", "cut"]);
  fixture.loop.close();
});

test("remote agents probe a suspect node that the coordinator cannot reach", async () => {
  const fixture = new Fixture();
  fixture.connect(true);
  fixture.localAgent = "a2";
  fixture.canReach = false;
  fixture.agentSees(TIMED_OUT, 1);

  await fixture.clock.advance(1_000);

  assert.deepEqual(fixture.probes, []);
  assert.deepEqual(fixture.assigned, []);
  assert.ok(fixture.probedAgents.includes("a1"));
});

test("a decision's log message lists the first nodes and counts the rest", async () => {
  const nodes = Array.from({ length: 200 }, (_, at) => aNode(at + 1));
  const fixture = new Fixture(nodes.map(({ addr }) => addr));

  for (const consecutive of [1, 2])
    fixture.loop.onOwnReports(
      nodes.map((node) => aReport(node, PASSED, fixture.clock.monotonicMs(), { consecutive })),
    );
  await fixture.clock.advance(200);

  const line = fixture.logged.find(({ event }) => event === "cut.committed");
  const named = line?.["nodes"] as readonly Record<string, string>[];
  assert.equal(line?.["transitions"], 200);
  assert.equal(named.length + Number(line["not_named"]), 200);
  assert.ok(named.length > 5 && JSON.stringify(line).length < 10_000);
  const { addr = "", cause, ...rest } = named[0] ?? {};
  assert.ok(nodes.some((node) => node.addr === addr));
  assert.match(cause ?? "", /passed/);
  assert.deepEqual(rest, { cluster: "web", from: "unknown", to: "healthy" });
  fixture.loop.close();
});

test("after a start, a large fleet has time to reconnect before agents are lost and their checks taken over", async () => {
  const fixture = new Fixture();
  const agent = {
    bootId: "boot1",
    host: "h",
    zone: "",
    labels: {},
    version: "1",
    proxies: [],
    networkIdentity: "",
  };
  for (let at = 0; at < 1_100; at++)
    fixture.commit({ type: "agentFound", agent: { ...agent, id: `a${at}` } });
  fixture.localAgent = "a1";
  const lost = (): number => fixture.commands.filter(({ type }) => type === "agentLost").length;

  await fixture.clock.advance(5_000);
  assert.deepEqual([lost(), fixture.assigned.length], [0, 0]);
  await fixture.clock.advance(5_000);

  assert.deepEqual([lost(), fixture.assigned.length], [1_100, 1]);
  fixture.loop.close();
});

test("after a snapshot, its nodes are checked and their states are evaluated again", async () => {
  const fixture = new Fixture();
  await settled(fixture, (observation, consecutive) => fixture.ownSees(observation, consecutive));
  const other = new Fixture([NODE.addr, aNode(2).addr]);
  other.loop.close();
  await fixture.machine.load(captureSnapshot(other.machine.view));
  assert.equal(fixture.state, "unknown");

  fixture.replaced.notify();
  await fixture.clock.advance(300);

  assert.deepEqual(
    fixture.assigned.map(({ node }) => node),
    [NODE, aNode(2)],
  );
  assert.equal(fixture.state, "healthy");
  fixture.loop.close();
});
