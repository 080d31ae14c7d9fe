import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeRole } from "../../common/model/node.js";
import type { PoolServerReport } from "../../common/model/pool.js";
import { clusterOf } from "../../test/support/cluster-config.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { StateMachine } from "../../coordinator/state/machine.js";
import { shouldRun, poolServersOf } from "../../coordinator/state/nodes/pool-servers.js";
import { poolChores } from "./plan.js";

/** The real state machine with fake agents that carry out an order immediately or never. */
class PoolFixture {
  readonly machine = new StateMachine();
  readonly agents = new Map<
    string,
    { isConnected: boolean; lostMs: number; words: Map<string, PoolServerReport> }
  >();
  /** An agent's report on an order to start a server, or null if it has none yet. */
  onOrder: (agentId: string, id: string) => PoolServerReport | null = (agentId, id) => ({
    addr: `${agentId}:${id}`,
    error: "",
  });
  atMs = 1_000_000;

  constructor(
    minActiveNodes: number,
    maxPerAgent = 3,
    minSpareNodes = 0,
    agents = ["*"],
    startTimeoutMs?: number,
  ) {
    this.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
    const pool = { start: "redis", maxPerAgent, ...(startTimeoutMs === undefined ? {} : { startTimeoutMs }) };
    const cache = clusterOf({ name: "cache", minActiveNodes, minSpareNodes, pool, agents });
    this.propose({
      type: "applyConfig",
      config: { clusters: { cache }, balancers: {} },
      source: "api",
      yaml: "",
      fileHash: "",
      ifRevision: null,
    });
    for (const id of ["a", "b", "c"]) this.connect(id);
  }

  propose(command: Command): boolean {
    const { index } = this.machine.view;
    const payload = encodeCommand({ atMs: this.atMs, by: "test", command });
    return this.machine.apply({ index: index + 1, term: 1, payload }).result.isAccepted;
  }

  connect(id: string): void {
    const agent = { id, bootId: "1", host: id, zone: "", labels: {}, version: "1", proxies: [] };
    this.propose({ type: "agentFound", agent });
    this.agents.set(id, {
      isConnected: true,
      lostMs: this.atMs,
      words: this.agents.get(id)?.words ?? new Map<string, PoolServerReport>(),
    });
  }

  lose(id: string): void {
    const agent = this.agents.get(id);
    if (agent !== undefined) Object.assign(agent, { isConnected: false, lostMs: this.atMs });
    this.atMs += 3_000;
    this.propose({ type: "agentLost", agentId: id, bootId: "1", cause: "test" });
  }

  decide(addr: string, to: "healthy" | "down", role?: NodeRole): void {
    const node = { cluster: "cache", addr };
    const from = this.machine.view.nodes.get(`cache/${addr}`)?.state ?? "unknown";
    const epoch = this.machine.view.nodes.get(`cache/${addr}`)?.epoch ?? 0;
    const transition = { node, epoch, from, to, cause: "test", isConclusive: to === "down", ballots: [] };
    const withRole = role === undefined ? transition : { ...transition, role };
    assert.ok(this.propose({ type: "cut", transitions: [withRole] }));
  }

  /** Runs the planner and the agents until no chore is left. */
  settle(): void {
    for (let round = 0; round < 100; round++) {
      this.#runAgents();
      const sessions = [...this.agents].map(([id, { isConnected, words }]) => ({
        id,
        isConnected,
        zone: "",
        serverCommands: ["redis"],
        poolServers: words,
      }));
      const awayMs = (id: string): number => this.atMs - (this.agents.get(id)?.lostMs ?? this.atMs);
      const [chore] = poolChores({ state: this.machine.view, agents: sessions, awayMs, nowMs: this.atMs });
      if (chore === undefined) return;
      this.propose(chore.command);
    }
    assert.fail("it never comes to rest");
  }

  get serving(): readonly string[] {
    return poolServersOf(this.machine.view, "cache")
      .filter(({ phase }) => phase === "serving")
      .map(({ agentId }) => agentId);
  }

  #runAgents(): void {
    const servers = poolServersOf(this.machine.view, "cache");
    for (const [agentId, { isConnected, words }] of this.agents) {
      if (!isConnected) continue;
      const wanted = servers.filter((each) => each.agentId === agentId && shouldRun(each));
      for (const id of words.keys()) if (!wanted.some((each) => each.id === id)) words.delete(id);
      for (const { id, phase } of wanted) {
        const report = words.get(id) ?? (phase === "missing" ? null : this.onOrder(agentId, id));
        if (report !== null) words.set(id, report);
      }
      const nodes = [...words]
        .filter(([, { addr }]) => addr !== "")
        .map(([id, { addr }]) => {
          const isSpare = servers.some((each) => each.id === id && each.isSpare);
          return { cluster: "cache", addr, attributes: isSpare ? { spare: true } : {} };
        });
      const known = [...this.machine.view.nodes.values()].filter((node) => node.declaredBy === agentId);
      if (nodes.map(({ addr }) => addr).join() === known.map(({ addr }) => addr).join()) continue;
      this.propose({ type: "declareNodes", agentId, nodes });
      for (const { addr } of nodes)
        if (this.machine.view.nodes.get(`cache/${addr}`)?.state === "unknown") this.decide(addr, "healthy");
    }
  }
}

/** A fixture whose pool has the desired size, and the first of its servers. */
function fullPool({ minActiveNodes = 3, minSpareNodes = 0 } = {}) {
  const pool = new PoolFixture(minActiveNodes, 3, minSpareNodes);
  pool.settle();
  const [first] = poolServersOf(pool.machine.view, "cache");
  assert.ok(first !== undefined);
  return { tier: pool, ...first };
}

test("exactly the missing servers are started, on the agents with the fewest", () => {
  const pool = new PoolFixture(3);

  pool.settle();
  assert.deepEqual([...pool.serving].sort(), ["a", "b", "c"]);

  pool.atMs += 3_600_000;
  pool.settle();
  assert.equal(pool.serving.length, 3);
});

test("no agent exceeds max_per_agent, however many servers are missing", () => {
  const pool = new PoolFixture(10, 2);

  pool.settle();

  assert.deepEqual([...pool.serving].sort(), ["a", "a", "b", "b", "c", "c"]);
});

test("a dead server has time to recover while its agent is connected, and is replaced when the agent is lost", () => {
  const { tier: pool, agentId, addr, id } = fullPool();

  pool.decide(addr, "down");
  pool.atMs += 5_000;
  pool.settle();
  assert.equal(pool.machine.view.poolServers.get(id)?.phase, "serving");

  pool.lose(agentId);
  pool.settle();
  assert.equal(pool.machine.view.poolServers.get(id)?.phase, "missing");
  assert.equal(pool.serving.length, 3);
  assert.ok(!pool.serving.includes(agentId));

  pool.agents.get(agentId)?.words.clear();
  pool.connect(agentId);
  pool.settle();
  assert.equal(pool.machine.view.poolServers.get(id), undefined);
  assert.equal(pool.serving.length, 3);
});

test("a partitioned server resumes when its host returns, and its replacement is stopped", () => {
  const { tier: pool, agentId, addr, id } = fullPool();
  pool.decide(addr, "down");
  pool.lose(agentId);
  pool.settle();
  const newest = [...pool.machine.view.poolServers.keys()].at(-1) ?? "";

  pool.connect(agentId);
  pool.decide(addr, "healthy");
  pool.settle();
  assert.equal(pool.serving.length, 4);
  pool.atMs += 31_000;
  pool.settle();

  assert.equal(pool.serving.length, 3);
  assert.equal(pool.machine.view.poolServers.get(id)?.phase, "serving");
  assert.equal(pool.machine.view.poolServers.get(newest), undefined);
});

test("a spare enters rotation for a down node, and a surplus node becomes a spare again", () => {
  const { tier: pool, addr } = fullPool({ minActiveNodes: 2, minSpareNodes: 1 });
  const spares = (): number =>
    [...pool.machine.view.nodes.values()].filter(({ overlay }) => overlay?.kind === "spare").length;
  assert.equal(spares(), 1);

  pool.decide(addr, "down");
  pool.settle();
  assert.equal(spares(), 0);
  pool.decide(addr, "healthy");
  pool.atMs += 31_000;
  pool.settle();

  assert.deepEqual([pool.serving.length, spares()], [3, 1]);
});

test("a drained node is replaced but not stopped", () => {
  const { tier: pool, addr, id } = fullPool();
  const overlay = { kind: "drain", reason: "", untilMs: null } as const;

  pool.propose({ type: "setOverlay", node: { cluster: "cache", addr }, overlay });
  pool.settle();
  pool.atMs += 3_600_000;
  pool.settle();

  assert.equal(pool.serving.length, 4);
  assert.equal(pool.machine.view.poolServers.get(id)?.phase, "serving");
});

test("no server is started on a drained host", () => {
  const { tier: pool, agentId, addr } = fullPool();
  const nodes = [{ cluster: "cache", addr }];

  assert.ok(pool.propose({ type: "drainAgent", agentId, nodes, reason: "", untilMs: null, isForced: false }));
  pool.settle();

  assert.equal(pool.serving.length, 4);
  assert.equal(pool.serving.filter((each) => each === agentId).length, 1);
});

test("a primary with replicas is not stopped", () => {
  const { tier: pool, addr, id } = fullPool({ minActiveNodes: 1 });
  const replica = { cluster: "cache", addr: "10.0.0.1:6379" };
  pool.propose({ type: "addNode", node: replica, attributes: {}, isIdempotent: false });
  pool.decide(addr, "healthy", "primary");
  pool.decide(replica.addr, "healthy", "replica");

  pool.atMs += 3_600_000;
  pool.settle();

  assert.equal(pool.machine.view.poolServers.get(id)?.phase, "serving");
});

test("losing an agent changes nothing while its server is healthy", () => {
  const pool = new PoolFixture(3);
  pool.settle();
  const before = [...pool.machine.view.poolServers.keys()];

  pool.lose("a");
  pool.atMs += 3_600_000;
  pool.settle();

  assert.deepEqual([...pool.machine.view.poolServers.keys()], before);
});

test("failed starts back off and try other agents first", () => {
  const pool = new PoolFixture(1);
  const tried: string[] = [];
  pool.onOrder = (agentId) => {
    tried.push(agentId);
    return { addr: "", error: "no such program" };
  };

  for (let second = 0; second < 60; second++) {
    pool.settle();
    pool.atMs += 1_000;
  }

  assert.deepEqual(tried.slice(0, 3), ["a", "b", "c"]);
  assert.ok(tried.length <= 7, `${tried.length} starts in a minute`);

  pool.onOrder = (agentId) => ({ addr: `${agentId}:1`, error: "" });
  pool.atMs += 700_000;
  pool.settle();
  assert.deepEqual([pool.serving.length, pool.machine.view.poolServers.size], [1, 1]);
});

for (const [startTimeoutMs, limitMs, shown] of [
  [undefined, 90_000, "1m30s"],
  [300_000, 300_000, "5m"],
] as const) {
  test(`a server that does not listen is stopped after ${shown}, and the reason names the setting`, () => {
    const pool = new PoolFixture(1, 3, 0, ["*"], startTimeoutMs);
    pool.onOrder = () => ({ addr: "", error: "" });
    pool.settle();
    const first = () => [...pool.machine.view.poolServers.values()][0];

    pool.atMs += limitMs;
    pool.settle();
    assert.equal(first()?.phase, "starting");

    pool.atMs += 1;
    pool.settle();
    assert.equal(first()?.phase, "failed");
    assert.match(first()?.error ?? "", new RegExp(`within ${shown}; raise pool.start_timeout`));
  });
}

test("a surplus server is stopped once the cluster is stable", () => {
  const pool = new PoolFixture(1);
  pool.settle();
  const node = { cluster: "cache", addr: "10.0.0.1:6379" };
  pool.propose({ type: "addNode", node, attributes: {}, isIdempotent: false });
  pool.decide("10.0.0.1:6379", "healthy");

  pool.settle();
  assert.equal(pool.serving.length, 1);
  pool.atMs += 31_000;
  pool.settle();

  assert.equal(pool.machine.view.poolServers.size, 0);
  assert.deepEqual([...pool.machine.view.nodes.keys()], ["cache/10.0.0.1:6379"]);
});

test("only the first of two orders for the same missing server is accepted", () => {
  const pool = new PoolFixture(1);
  const order = {
    type: "startServer",
    cluster: "cache",
    command: "redis",
    agentId: "a",
    isSpare: false,
  } as const;

  assert.ok(pool.propose({ ...order, reason: "", besides: [] }));
  assert.ok(!pool.propose({ ...order, reason: "", besides: [] }));
});

test("an agent is not chosen if its name or certificate excludes it, even if it has the command", () => {
  const { machine, atMs } = new PoolFixture(1, 1, 0, ["b", "c"]);
  const agents = [{ id: "a" }, { id: "b", clusters: ["web"] }, { id: "c" }].map((agent) => ({
    ...agent,
    zone: "",
    isConnected: true,
    isCertified: true,
    serverCommands: ["redis"],
  }));

  const [chore] = poolChores({ state: machine.view, agents, awayMs: () => 0, nowMs: atMs });

  assert.equal(chore?.command.type === "startServer" && chore.command.agentId, "c");
});
