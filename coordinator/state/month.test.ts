/**
 * A month of a busy fleet over the state machine alone: whatever comes and goes under ever new names leaves nothing behind
 * for good. The same with real programs: bench/soak.ts.
 */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig, ClusterConfig } from "../../common/config/model.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeState } from "../../common/model/node.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { snapshotOf } from "../../test/support/snapshots.js";
import { nodeChores } from "../decide/housekeeping.js";
import { MAX_AUDIT, MAX_CUTS, MAX_FAILOVERS, MAX_FORMER_CONFIGS, MAX_INCIDENTS } from "./bounds.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { NOT_CONNECTED } from "./proxies/deliveries.js";
import { FEATURE_LEVEL } from "./features.js";
import { StateMachine } from "./machine.js";

const DAY_MS = 86_400_000;
/** In which everything that happens on a day happens once. */
const ROUNDS = 6;
const OUTPUT = "The mail server did not answer\n".repeat(600);
/** What is over stays in the list for weeks: so many of these there are in a month. */
const LISTED_FOR_WEEKS: ReadonlySet<string> = new Set(["accessTokens", "joinTokens", "revokedSessions"]);

test("after a month the state is no larger than after three days", () => {
  const fleet = new Fleet();
  fleet.fillHistory();
  for (let day = 0; day < 3; day++) fleet.live();
  const early = fleet.sizes();
  for (let day = 3; day < 30; day++) fleet.live();
  const late = fleet.sizes();

  const grown = [...late].flatMap(([kind, size]) => {
    const before = early.get(kind) ?? 0;
    return size <= before * 1.25 || LISTED_FOR_WEEKS.has(kind) ? [] : [`${kind}: ${before} to ${size} bytes`];
  });
  const sum = (sizes: ReadonlyMap<string, number>): number => [...sizes.values()].reduce((a, b) => a + b, 0);
  assert.deepEqual(grown, []);
  assert.ok(sum(late) <= sum(early) * 1.1, `${sum(early)} to ${sum(late)} bytes`);
});

test("after a day there is only the evidence that can be asked for: the newest, of nodes that are still there", () => {
  const fleet = new Fleet();

  fleet.live();

  const { cuts, nodes } = fleet.state;
  const told = cuts.flatMap(({ index, transitions }) => transitions.map(({ node }) => ({ index, ...node })));
  assert.deepEqual(
    told.filter((node) => !nodes.has(nodeKey(node))),
    [],
  );
  const key = nodeKey({ cluster: "web", addr: "10.0.0.1:80" });
  const own = told.filter((node) => nodeKey(node) === key);
  assert.deepEqual([own.length, own.at(-1)?.index], [10, nodes.get(key)?.cutIndex]);
});

/** Everything gets a name of its own, as where machines and containers come and go. */
class Fleet {
  readonly #machine = new StateMachine();
  readonly state = this.#machine.view;
  #atMs = Date.UTC(2026, 0, 1);
  #round = 0;

  constructor() {
    this.#do({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
    this.#configure();
  }

  /** A storm: the lists that keep the newest are full afterwards. */
  fillHistory(): void {
    for (let at = 0; at < MAX_FORMER_CONFIGS; at++) {
      this.#round++;
      this.#configure();
    }
    for (let at = 0; at < MAX_CUTS; at++) this.#change(at % 2 === 0 ? "healthy" : "down");
    for (let at = 0; at < MAX_AUDIT / 100; at++) this.#note(150);
    for (let at = 0; at < MAX_FAILOVERS; at++) this.#failOver();
    for (let at = 0; at < MAX_INCIDENTS; at++) this.#breakDown();
    this.#runTriggers();
  }

  /** One day. */
  live(): void {
    for (let round = 0; round < ROUNDS; round++) {
      this.#round++;
      if (round % 2 === 0) this.#configure();
      this.#comeAndGo();
      for (const state of ["healthy", "down", "healthy", "unknown", "healthy"] as const) this.#change(state);
      this.#runTriggers();
      this.#ask();
      this.#pass(DAY_MS / ROUNDS);
    }
    this.#note(1);
  }

  /** Bytes of the snapshot by kind of record. */
  sizes(): ReadonlyMap<string, number> {
    const sizes = new Map<string, number>();
    for (const line of new TextDecoder().decode(snapshotOf(this.#machine)).split("\n").slice(1)) {
      const kind = /^\["(\w+)"/.exec(line)?.[1] ?? "";
      sizes.set(kind, (sizes.get(kind) ?? 0) + line.length);
    }
    return sizes;
  }

  /** One cluster stays, with a trigger that changes its name; another one, and a balancer, are new each time. */
  #configure(): void {
    const nodes = Array.from({ length: 20 }, (_, at) => nodeOf(`10.0.0.${at + 1}:80`));
    const clusters: readonly ClusterConfig[] = [
      clusterOf({ name: "web", nodes, triggers: [triggerOf(`notify-${this.#round}`, ["state", "active"])] }),
      clusterOf({ name: `shop-${this.#round}`, nodes, triggers: [triggerOf("notify", ["state"])] }),
    ];
    const balancers: readonly BalancerConfig[] = [
      haproxyConfig({
        name: "edge",
        clusters: ["web"],
        algorithm: this.#round % 8 === 0 ? "source" : "leastconn",
      }),
      haproxyConfig({ name: `edge-${this.#round}`, clusters: [`shop-${this.#round}`] }),
    ];
    const named = <T extends { readonly name: string }>(all: readonly T[]): Readonly<Record<string, T>> =>
      Object.fromEntries(all.map((each) => [each.name, each]));
    const config = { clusters: named(clusters), balancers: named(balancers) };
    this.#do({
      type: "applyConfig",
      config,
      yaml: String(this.#round),
      source: "api",
      fileHash: "",
      ifRevision: null,
    });
  }

  #comeAndGo(): void {
    const round = this.#round;
    const address = (at: number): string => `10.${1 + (at >> 16)}.${(at >> 8) & 255}.${at & 255}:80`;
    const agent = {
      id: `agent-${round}`,
      bootId: `boot-${round}`,
      host: `host-${round}`,
      zone: "a",
      labels: {},
      version: "1",
      proxies: ["edge"],
    };
    this.#do({ type: "agentFound", agent });
    const declared = { cluster: "web", addr: address(round * 2), attributes: {} };
    this.#do({ type: "declareNodes", agentId: agent.id, nodes: [declared] });
    const delivery = { wantedGeneration: "g", appliedGeneration: "g", error: "" };
    this.#do({ type: "recordDelivery", delivery: { ...delivery, balancer: "edge", target: agent.id } });
    const envoy = { ...delivery, balancer: "edge", target: `envoy-${round}`, error: NOT_CONNECTED };
    this.#do({ type: "recordDelivery", delivery: envoy });
    const container = { cluster: "web", addr: address(round * 2 + 1) };
    this.#do({ type: "addNode", node: container, attributes: {}, isIdempotent: true });
    this.#do({ type: "removeNode", node: container, reason: "stopped" });
    this.#do({ type: "declareNodes", agentId: agent.id, nodes: [] });
    this.#do({ type: "agentLost", agentId: agent.id, bootId: agent.bootId, cause: "it stopped" });
  }

  #change(to: NodeState): void {
    const transitions = [...this.#machine.view.nodes.values()].flatMap(
      ({ cluster, addr, epoch, state: from }) => {
        if (from === to || !addr.endsWith("1:80")) return [];
        const ballots = ["c1", "c2", "c3"].map((voter) => ({
          voter,
          verdict: to,
          rule: "two of three",
          evidence: [],
        }));
        return { node: { cluster, addr }, epoch, from, to, cause: "timed out", isConclusive: false, ballots };
      },
    );
    if (transitions.length > 0) this.#do({ type: "cut", transitions });
  }

  #runTriggers(): void {
    for (const { id, outcome } of [...this.#machine.view.runs.values()]) {
      if (outcome !== "pending") continue;
      this.#do({ type: "startRun", runId: id });
      const end = { exitCode: 1, signal: null, outputTail: OUTPUT, error: "exit code 1", retryAtMs: null };
      this.#do({ type: "finishRun", runId: id, ...end, isSuccess: false });
    }
  }

  /** What people and their tools do. */
  #ask(): void {
    const id = `id-${this.#round}`;
    const expiresAtMs = this.#atMs + 3_600_000;
    this.#do({
      type: "addAccessToken",
      token: { id, name: "deploy", hash: "0".repeat(64), role: "admin", clusters: [], expiresAtMs },
    });
    this.#do({ type: "revokeAccess", id });
    this.#do({ type: "revokeAccess", id: `session-${this.#round}` });
    this.#do({ type: "addJoinToken", token: { id, coordinatorId: "c4", expiresAtMs } });
    this.#note(10);
    this.#failOver();
  }

  #breakDown(): void {
    for (const state of ["down", "healthy"] as const) {
      this.#change(state);
      for (let at = 0; at < 3; at++) this.#pass(300_000);
    }
  }

  #pass(spanMs: number): void {
    this.#atMs += spanMs;
    for (const { command } of nodeChores(this.#machine.view, this.#atMs)) this.#do(command);
  }

  #failOver(): void {
    const addr = `10.0.0.${(this.#round % 20) + 1}:80`;
    this.#do({ type: "beginFailover", cluster: "web", from: null, to: addr });
    const failover = String(this.#machine.view.index);
    this.#do({ type: "endFailover", id: failover, isDone: true, note: "", pauseMs: 100 });
  }

  #note(count: number): void {
    const note = { by: "somebody", what: "sign in", why: "", count: 1 };
    const notes = Array.from({ length: count }, (_, at) => ({ ...note, isRefused: at % 5 === 0 }));
    this.#do({ type: "noteAccess", notes });
  }

  #do(command: Command): void {
    this.#atMs += 10;
    const { index } = this.#machine.view;
    const payload = encodeCommand({ atMs: this.#atMs, by: "api:somebody", requestId: `r${index}`, command });
    const { result } = this.#machine.apply({ index: index + 1, term: 1, payload });
    assert.ok(result.isAccepted, `${command.type}: ${JSON.stringify(result)}`);
  }
}
