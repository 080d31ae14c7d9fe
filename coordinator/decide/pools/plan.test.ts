import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeRole } from "../../../common/model/node.js";
import type { PoolServerReport } from "../../../common/model/pool.js";
import { clusterOf } from "../../../test/support/cluster-config.js";
import { encodeCommand } from "../../state/codec.js";
import type { Command } from "../../state/commands.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { StateMachine } from "../../state/machine.js";
import { isWanted, poolServersOf } from "../../state/nodes/pool-servers.js";
import { poolChores } from "./plan.js";

/** A tier whose agents do at once, or never, what they are told. */
class Tier {
  readonly machine = new StateMachine();
  readonly agents = new Map<
    string,
    { isConnected: boolean; lostMs: number; words: Map<string, PoolServerReport> }
  >();
  /** What an agent answers to an order; null: nothing yet. */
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

  cut(addr: string, to: "healthy" | "down", role?: NodeRole): void {
    const node = { cluster: "cache", addr };
    const from = this.machine.view.nodes.get(`cache/${addr}`)?.state ?? "unknown";
    const epoch = this.machine.view.nodes.get(`cache/${addr}`)?.epoch ?? 0;
    const transition = { node, epoch, from, to, cause: "test", isConclusive: to === "down", ballots: [] };
    const told = role === undefined ? transition : { ...transition, role };
    assert.ok(this.propose({ type: "cut", transitions: [told] }));
  }

  /** The leader decides, and agents follow, until nothing is left to do now. */
  settle(): void {
    for (let round = 0; round < 100; round++) {
      this.#follow();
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

  #follow(): void {
    const servers = poolServersOf(this.machine.view, "cache");
    for (const [agentId, { isConnected, words }] of this.agents) {
      if (!isConnected) continue;
      const wanted = servers.filter((each) => each.agentId === agentId && isWanted(each));
      for (const id of words.keys()) if (!wanted.some((each) => each.id === id)) words.delete(id);
      for (const { id, phase } of wanted) {
        const word = words.get(id) ?? (phase === "missing" ? null : this.onOrder(agentId, id));
        if (word !== null) words.set(id, word);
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
        if (this.machine.view.nodes.get(`cache/${addr}`)?.state === "unknown") this.cut(addr, "healthy");
    }
  }
}

/** With as many nodes as it wants, and the first of them. */
function wholeTier({ minActiveNodes = 3, minSpareNodes = 0 } = {}) {
  const tier = new Tier(minActiveNodes, 3, minSpareNodes);
  tier.settle();
  const [first] = poolServersOf(tier.machine.view, "cache");
  assert.ok(first !== undefined);
  return { tier, ...first };
}

test("missing nodes are started on the agents that have fewest, and no more than those", () => {
  const tier = new Tier(3);

  tier.settle();
  assert.deepEqual([...tier.serving].sort(), ["a", "b", "c"]);

  tier.atMs += 3_600_000;
  tier.settle();
  assert.equal(tier.serving.length, 3);
});

test("no agent runs more than it may, however many are missing", () => {
  const tier = new Tier(10, 2);

  tier.settle();

  assert.deepEqual([...tier.serving].sort(), ["a", "a", "b", "b", "c", "c"]);
});

test("a server that dies beside a living agent has time to come back; with its agent it is replaced, and not started again", () => {
  const { tier, agentId, addr, id } = wholeTier();

  tier.cut(addr, "down");
  tier.atMs += 5_000;
  tier.settle();
  assert.equal(tier.machine.view.poolServers.get(id)?.phase, "serving");

  tier.lose(agentId);
  tier.settle();
  assert.equal(tier.machine.view.poolServers.get(id)?.phase, "missing");
  assert.equal(tier.serving.length, 3);
  assert.ok(!tier.serving.includes(agentId));

  tier.agents.get(agentId)?.words.clear();
  tier.connect(agentId);
  tier.settle();
  assert.equal(tier.machine.view.poolServers.get(id), undefined);
  assert.equal(tier.serving.length, 3);
});

test("a server that was cut off with its host goes on when that returns, and the one that took its place leaves", () => {
  const { tier, agentId, addr, id } = wholeTier();
  tier.cut(addr, "down");
  tier.lose(agentId);
  tier.settle();
  const newest = [...tier.machine.view.poolServers.keys()].at(-1) ?? "";

  tier.connect(agentId);
  tier.cut(addr, "healthy");
  tier.settle();
  assert.equal(tier.serving.length, 4);
  tier.atMs += 31_000;
  tier.settle();

  assert.equal(tier.serving.length, 3);
  assert.equal(tier.machine.view.poolServers.get(id)?.phase, "serving");
  assert.equal(tier.machine.view.poolServers.get(newest), undefined);
});

test("a spare that has stepped in is followed by another one, and one that is too many returns to the reserve", () => {
  const { tier, addr } = wholeTier({ minActiveNodes: 2, minSpareNodes: 1 });
  const spares = (): number =>
    [...tier.machine.view.nodes.values()].filter(({ overlay }) => overlay?.kind === "spare").length;
  assert.equal(spares(), 1);

  tier.cut(addr, "down");
  tier.settle();
  assert.equal(spares(), 0);
  tier.cut(addr, "healthy");
  tier.atMs += 31_000;
  tier.settle();

  assert.deepEqual([tier.serving.length, spares()], [3, 1]);
});

test("a node that an operator drains is replaced, and left alone", () => {
  const { tier, addr, id } = wholeTier();
  const overlay = { kind: "drain", reason: "", untilMs: null } as const;

  tier.propose({ type: "setOverlay", node: { cluster: "cache", addr }, overlay });
  tier.settle();
  tier.atMs += 3_600_000;
  tier.settle();

  assert.equal(tier.serving.length, 4);
  assert.equal(tier.machine.view.poolServers.get(id)?.phase, "serving");
});

test("nothing is started on a host that is emptied before maintenance", () => {
  const { tier, agentId, addr } = wholeTier();
  const nodes = [{ cluster: "cache", addr }];

  assert.ok(tier.propose({ type: "drainAgent", agentId, nodes, reason: "", untilMs: null, isForced: false }));
  tier.settle();

  assert.equal(tier.serving.length, 4);
  assert.equal(tier.serving.filter((each) => each === agentId).length, 1);
});

test("a primary that others follow is not stopped", () => {
  const { tier, addr, id } = wholeTier({ minActiveNodes: 1 });
  const replica = { cluster: "cache", addr: "10.0.0.1:6379" };
  tier.propose({ type: "addNode", node: replica, attributes: {}, isIdempotent: false });
  tier.cut(addr, "healthy", "primary");
  tier.cut(replica.addr, "healthy", "replica");

  tier.atMs += 3_600_000;
  tier.settle();

  assert.equal(tier.machine.view.poolServers.get(id)?.phase, "serving");
});

test("an agent that is lost while its server serves changes nothing", () => {
  const tier = new Tier(3);
  tier.settle();
  const before = [...tier.machine.view.poolServers.keys()];

  tier.lose("a");
  tier.atMs += 3_600_000;
  tier.settle();

  assert.deepEqual([...tier.machine.view.poolServers.keys()], before);
});

test("starts that fail become rarer, and go to other agents first", () => {
  const tier = new Tier(1);
  const tried: string[] = [];
  tier.onOrder = (agentId) => {
    tried.push(agentId);
    return { addr: "", error: "no such program" };
  };

  for (let second = 0; second < 60; second++) {
    tier.settle();
    tier.atMs += 1_000;
  }

  assert.deepEqual(tried.slice(0, 3), ["a", "b", "c"]);
  assert.ok(tried.length <= 7, `${tried.length} starts in a minute`);

  tier.onOrder = (agentId) => ({ addr: `${agentId}:1`, error: "" });
  tier.atMs += 700_000;
  tier.settle();
  assert.deepEqual([tier.serving.length, tier.machine.view.poolServers.size], [1, 1]);
});

for (const [startTimeoutMs, limitMs, shown] of [
  [undefined, 90_000, "1m30s"],
  [300_000, 300_000, "5m"],
] as const) {
  test(`a server that does not listen is stopped after ${shown}, and the reason names the setting`, () => {
    const tier = new Tier(1, 3, 0, ["*"], startTimeoutMs);
    tier.onOrder = () => ({ addr: "", error: "" });
    tier.settle();
    const first = () => [...tier.machine.view.poolServers.values()][0];

    tier.atMs += limitMs;
    tier.settle();
    assert.equal(first()?.phase, "starting");

    tier.atMs += 1;
    tier.settle();
    assert.equal(first()?.phase, "failed");
    assert.match(first()?.error ?? "", new RegExp(`within ${shown}; raise pool.start_timeout`));
  });
}

test("what is too many is stopped once all is calm", () => {
  const tier = new Tier(1);
  tier.settle();
  const node = { cluster: "cache", addr: "10.0.0.1:6379" };
  tier.propose({ type: "addNode", node, attributes: {}, isIdempotent: false });
  tier.cut("10.0.0.1:6379", "healthy");

  tier.settle();
  assert.equal(tier.serving.length, 1);
  tier.atMs += 31_000;
  tier.settle();

  assert.equal(tier.machine.view.poolServers.size, 0);
  assert.deepEqual([...tier.machine.view.nodes.keys()], ["cache/10.0.0.1:6379"]);
});

test("two leaders that see the same gap fill it once", () => {
  const tier = new Tier(1);
  const order = {
    type: "startServer",
    cluster: "cache",
    command: "redis",
    agentId: "a",
    isSpare: false,
  } as const;

  assert.ok(tier.propose({ ...order, reason: "", besides: [] }));
  assert.ok(!tier.propose({ ...order, reason: "", besides: [] }));
});

test("to say that it has the command gets no agent into a cluster that its name or its certificate keeps it out of", () => {
  const { machine, atMs } = new Tier(1, 1, 0, ["b", "c"]);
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
