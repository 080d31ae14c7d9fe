/**
 * Simulates a month of a busy fleet on the state machine alone, to check that resources with ever-changing names do not
 * leak. test/bench/soak.ts does the same with real processes.
 */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeState } from "../../common/model/node.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { longTest } from "../../test/support/effort.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { snapshotOf } from "../../test/support/snapshots.js";
import { nodeChores } from "../decide/housekeeping.js";
import {
  MAX_AUDIT,
  MAX_DECISIONS,
  MAX_FINISHED_FAILOVERS,
  MAX_FORMER_CONFIGS,
  MAX_CLOSED_INCIDENTS,
} from "./bounds.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { NOT_CONNECTED } from "./proxies/deliveries.js";
import { FEATURE_LEVEL } from "./features.js";
import { StateMachine } from "./machine.js";

const DAY_MS = 86_400_000;
/** Rounds of activity per simulated day. */
const ROUNDS = 6;
const OUTPUT = "The mail server did not answer\n".repeat(600);
/** These collections keep old records for weeks, so they still grow during the month. */
const LISTED_FOR_WEEKS: ReadonlySet<string> = new Set([
  "accessTokens",
  "joinTokens",
  "revokedSessions",
  "nodeAvailability",
  "clusterAvailability",
]);

longTest("after a month the state is no larger than after three days", () => {
  const fleet = new Fleet();
  fleet.fillHistory();
  for (let day = 0; day < 3; day++) fleet.simulateDay();
  const early = fleet.sizes();
  for (let day = 3; day < 30; day++) fleet.simulateDay();
  const late = fleet.sizes();

  const grown = [...late].flatMap(([kind, size]) => {
    const before = early.get(kind) ?? 0;
    return size <= before * 1.25 || LISTED_FOR_WEEKS.has(kind) ? [] : [`${kind}: ${before} to ${size} bytes`];
  });
  const sum = (sizes: ReadonlyMap<string, number>): number => [...sizes.values()].reduce((a, b) => a + b, 0);
  assert.deepEqual(grown, []);
  const { nodes, config, nodeAvailability, clusterAvailability } = fleet.state;
  assert.ok([...nodeAvailability.keys()].every((key) => nodes.has(key)));
  assert.ok([...clusterAvailability.keys()].every((name) => name in config.value.clusters));
  assert.ok(sum(late) <= sum(early) * 1.1, `${sum(early)} to ${sum(late)} bytes`);
});

test("after a day, only the newest decisions about nodes that still exist are kept", () => {
  const fleet = new Fleet();

  fleet.simulateDay();

  const { cuts, nodes } = fleet.state;
  const recorded = cuts.flatMap(({ index, transitions }) =>
    transitions.map(({ node }) => ({ index, ...node })),
  );
  assert.deepEqual(
    recorded.filter((node) => !nodes.has(nodeKey(node))),
    [],
  );
  const key = nodeKey({ cluster: "web", addr: "10.0.0.1:80" });
  const own = recorded.filter((node) => nodeKey(node) === key);
  assert.deepEqual([own.length, own.at(-1)?.index], [10, nodes.get(key)?.cutIndex]);
});

/** Gives every resource a unique name, as in a fleet with short-lived machines and containers. */
class Fleet {
  readonly #machine = new StateMachine();
  readonly state = this.#machine.view;
  #atMs = Date.UTC(2026, 0, 1);
  #round = 0;

  constructor() {
    this.#apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
    this.#configure();
  }

  /** Fills all bounded histories to their limits. */
  fillHistory(): void {
    for (let at = 0; at < MAX_FORMER_CONFIGS; at++) {
      this.#round++;
      this.#configure();
    }
    for (let at = 0; at < MAX_DECISIONS; at++) this.#change(at % 2 === 0 ? "healthy" : "down");
    for (let at = 0; at < MAX_AUDIT / 100; at++) this.#recordAccess(150);
    for (let at = 0; at < MAX_FINISHED_FAILOVERS; at++) this.#failOver();
    for (let at = 0; at < MAX_CLOSED_INCIDENTS; at++) this.#causeIncident();
    this.#runTriggers();
  }

  simulateDay(): void {
    for (let round = 0; round < ROUNDS; round++) {
      this.#round++;
      if (round % 2 === 0) this.#configure();
      this.#churn();
      for (const state of ["healthy", "down", "healthy", "unknown", "healthy"] as const) this.#change(state);
      this.#runTriggers();
      this.#operate();
      this.#advanceTime(DAY_MS / ROUNDS);
    }
    this.#recordAccess(1);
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

  /** One cluster stays, but its trigger is renamed. A second cluster and load balancer are new each time. */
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
    this.#apply({
      type: "applyConfig",
      config,
      yaml: String(this.#round),
      source: "api",
      fileHash: "",
      ifRevision: null,
    });
  }

  #churn(): void {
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
    this.#apply({ type: "agentFound", agent });
    const declared = { cluster: "web", addr: address(round * 2), attributes: {} };
    this.#apply({ type: "declareNodes", agentId: agent.id, nodes: [declared] });
    const delivery = { wantedGeneration: "g", appliedGeneration: "g", error: "" };
    this.#apply({ type: "recordDelivery", delivery: { ...delivery, balancer: "edge", target: agent.id } });
    const envoy = { ...delivery, balancer: "edge", target: `envoy-${round}`, error: NOT_CONNECTED };
    this.#apply({ type: "recordDelivery", delivery: envoy });
    const container = { cluster: "web", addr: address(round * 2 + 1) };
    this.#apply({ type: "addNode", node: container, attributes: {}, isIdempotent: true });
    this.#apply({ type: "removeNode", node: container, reason: "stopped" });
    this.#apply({ type: "declareNodes", agentId: agent.id, nodes: [] });
    this.#apply({ type: "agentLost", agentId: agent.id, bootId: agent.bootId, cause: "it stopped" });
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
    if (transitions.length > 0) this.#apply({ type: "cut", transitions });
  }

  #runTriggers(): void {
    for (const { id, outcome } of [...this.#machine.view.runs.values()]) {
      if (outcome !== "pending") continue;
      this.#apply({ type: "startRun", runId: id });
      const end = { exitCode: 1, signal: null, outputTail: OUTPUT, error: "exit code 1", retryAtMs: null };
      this.#apply({ type: "finishRun", runId: id, ...end, isSuccess: false });
    }
  }

  /** Simulates requests from operators and their tools. */
  #operate(): void {
    const id = `id-${this.#round}`;
    const expiresAtMs = this.#atMs + 3_600_000;
    this.#apply({
      type: "addAccessToken",
      token: { id, name: "deploy", hash: "0".repeat(64), role: "admin", clusters: [], expiresAtMs },
    });
    this.#apply({ type: "revokeAccess", id });
    this.#apply({ type: "revokeAccess", id: `session-${this.#round}` });
    this.#apply({ type: "addJoinToken", token: { id, coordinatorId: "c4", expiresAtMs } });
    this.#recordAccess(10);
    this.#failOver();
  }

  #causeIncident(): void {
    for (const state of ["down", "healthy"] as const) {
      this.#change(state);
      for (let at = 0; at < 3; at++) this.#advanceTime(300_000);
    }
  }

  #advanceTime(spanMs: number): void {
    this.#atMs += spanMs;
    for (const { command } of nodeChores(this.#machine.view, this.#atMs)) this.#apply(command);
  }

  #failOver(): void {
    const addr = `10.0.0.${(this.#round % 20) + 1}:80`;
    this.#apply({ type: "beginFailover", cluster: "web", from: null, to: addr });
    const failover = String(this.#machine.view.index);
    this.#apply({ type: "endFailover", id: failover, isDone: true, note: "", pauseMs: 100 });
  }

  #recordAccess(count: number): void {
    const note = { by: "somebody", what: "sign in", why: "", count: 1 };
    const notes = Array.from({ length: count }, (_, at) => ({ ...note, isRefused: at % 5 === 0 }));
    this.#apply({ type: "noteAccess", notes });
  }

  #apply(command: Command): void {
    this.#atMs += 10;
    const { index } = this.#machine.view;
    const payload = encodeCommand({ atMs: this.#atMs, by: "api:somebody", requestId: `r${index}`, command });
    const { result } = this.#machine.apply({ index: index + 1, term: 1, payload });
    assert.ok(result.isAccepted, `${command.type}: ${JSON.stringify(result)}`);
  }
}
