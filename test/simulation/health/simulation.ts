/**
 * Simulates one coordinator, its agents and their services in virtual time, with the real decider and state machine.
 * Commits take a few milliseconds.
 */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { Transition } from "../../../common/model/decision.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey } from "../../../common/model/node.js";
import { seededRandom } from "../../support/seeded-random.js";
import type { Random } from "../../../common/async/random.js";
import { Decider } from "../../../coordinator/decide/decider.js";
import { VERSION } from "../../../common/version.js";
import { nodeChores } from "../../../coordinator/decide/housekeeping.js";
import { leaderTime } from "../../../coordinator/main/leader-clock.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { StateMachine } from "../../../coordinator/state/machine.js";
import type { StateView } from "../../../coordinator/state/model.js";
import { isCheckedByCoordinator } from "../../../coordinator/decide/node-evaluator.js";
import { coordinatorObserverId } from "../../../coordinator/decide/context.js";
import { nodeOf } from "../../support/cluster-config.js";
import { aCluster, aNode } from "../../support/decision-fixtures.js";
import { SimulatedObserver } from "./observer.js";
import type { SimulatedService } from "./observer.js";
import { EventQueue } from "./timeline.js";

export type HealthSimulationOptions = {
  readonly seed: number;
  readonly nodes: number;
  /** The number of agents over which the nodes are spread. With 0, the coordinator runs all checks. */
  readonly agents: number;
  /** The share of nodes without a local agent. */
  readonly agentlessShare?: number;
  readonly supervisedShare?: number;
  readonly cluster?: Partial<ClusterConfig>;
};

export type SimulatedDecision = { readonly atMs: number; readonly transitions: readonly Transition[] };

const COORDINATOR_ID = "c1";
/** The time that the coordinator needs to read the input that arrived during a stall. */
const BACKLOG_MS = 300;
const WALL_START_MS = 1_800_000_000_000;

export class HealthSimulation {
  readonly timeline = new EventQueue();
  readonly random: Random;
  readonly services: readonly SimulatedService[];
  readonly decisions: SimulatedDecision[] = [];
  /** The invariant violations so far. */
  readonly violations: string[] = [];
  readonly state: StateView;
  lossRate = 0;
  /** Observers whose checks all time out: agent ids, or `own` for the coordinator. */
  readonly partitioned = new Set<string>();
  wallOffsetMs = 0;

  readonly #machine = new StateMachine();
  readonly #decider: Decider;
  readonly #leaderNowMs: () => number;
  readonly #coordinatorObserver: SimulatedObserver;
  readonly #agents = new Map<
    string,
    { observer: SimulatedObserver; isConnected: boolean; delayMs: number }
  >();
  readonly #agentOf = new Map<NodeKey, string>();
  readonly #proposed = new Set<NodeKey>();
  readonly #overloadLevels = new Map<string, number>();
  #boots = 0;
  #wakeAtMs = Infinity;
  #isStalled = false;
  #isInputHeld = false;
  #heldCalls: (() => void)[] = [];
  /** The services that have died or returned errors since they last served. The removal budget protects only the others. */
  readonly #broken = new Set<SimulatedService>();

  constructor(options: HealthSimulationOptions) {
    this.random = seededRandom(options.seed);
    this.services = Array.from({ length: options.nodes }, (_, index) => ({
      node: aNode(index + 1),
      mode: "answers" as const,
      isSupervised: this.random() < (options.supervisedShare ?? 0.5),
      changedAtMs: Number.NEGATIVE_INFINITY,
    }));
    for (const [index, service] of this.services.entries()) {
      if (options.agents === 0 || this.random() < (options.agentlessShare ?? 0)) continue;
      this.#agentOf.set(nodeKey(service.node), `a${index % options.agents}`);
    }
    this.state = this.#machine.view;
    this.#execute({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: VERSION });
    const nodes = this.services.map(({ node }) => nodeOf(node.addr));
    const config = { clusters: { web: aCluster({ ...options.cluster, nodes }) }, balancers: {} };
    this.#execute({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
    this.#leaderNowMs = leaderTime(
      { wallMs: () => this.#wallMs(), monotonicMs: () => this.#nowMs },
      () => this.state.atMs,
    );
    this.#decider = new Decider(
      {
        coordinatorId: COORDINATOR_ID,
        state: this.state,
        members: () => [COORDINATOR_ID],
        localAgentOf: (node) => this.#agentOf.get(nodeKey(node)) ?? null,
        zoneOf: () => "",
        mayProbe: () => true,
      },
      0,
    );
    this.#decider.onLeadership(true, 0);
    this.#coordinatorObserver = new SimulatedObserver({
      timeline: this.timeline,
      random: this.random,
      lossRate: () => this.lossRate,
      doubtLevel: () => this.#overloadLevels.get("own") ?? 0,
      isCutOff: () => this.partitioned.has("own"),
      delayMs: () => 0,
      deliver: (reports) =>
        this.#input(() =>
          this.#decider.onReports(coordinatorObserverId(COORDINATOR_ID), reports, this.#nowMs),
        ),
    });
    for (const agent of new Set(this.#agentOf.values())) this.startAgent(agent);
    this.#assign();
    this.#scheduleTick();
    this.#scheduleHousekeeping();
  }

  /** Advances virtual time to `untilMs`. Invariant violations are collected in `violations`. */
  runUntil(untilMs: number): this {
    this.timeline.runUntil(untilMs);
    return this;
  }

  kill(service: SimulatedService): void {
    this.#broken.add(service);
    this.#setMode(service, "dead");
  }

  fail(service: SimulatedService): void {
    this.#broken.add(service);
    this.#setMode(service, "errors");
  }

  /** The service still responds, but after up to three seconds. */
  slowDown(service: SimulatedService): void {
    this.#setMode(service, "late");
  }

  hang(service: SimulatedService): void {
    this.#setMode(service, "hangs");
  }

  restore(service: SimulatedService): void {
    this.#setMode(service, "answers");
  }

  get agents(): readonly string[] {
    return [...new Set(this.#agentOf.values())].sort();
  }

  agentOf(service: SimulatedService): string | null {
    return this.#agentOf.get(nodeKey(service.node)) ?? null;
  }

  startAgent(id: string): void {
    const agent = { isConnected: true, delayMs: 1 };
    const observer = new SimulatedObserver({
      timeline: this.timeline,
      random: this.random,
      lossRate: () => 0,
      doubtLevel: () => this.#overloadLevels.get(id) ?? 0,
      isCutOff: () => this.partitioned.has(id),
      delayMs: () => agent.delayMs + this.random() * 2,
      deliver: (reports) => this.#input(() => this.#decider.onReports(id, reports, this.#nowMs)),
    });
    this.#agents.set(id, { observer, isConnected: true, delayMs: 1 });
    observer.assign(this.services.filter((service) => this.agentOf(service) === id));
    const boot = `boot${++this.#boots}`;
    this.#input(() => this.#decider.observerConnected(id, boot, this.#nowMs));
    this.#assign();
  }

  killAgent(id: string): void {
    const agent = this.#agents.get(id);
    if (agent === undefined) return;
    agent.observer.stop();
    agent.isConnected = false;
    this.#input(() => this.#decider.observerDisconnected(id, this.#nowMs));
    this.#assign();
  }

  /** Host power loss: the agent stops reporting, and its stream closes only after `noticedAfterMs`. */
  vanishAgent(id: string, noticedAfterMs: number): void {
    this.#agents.get(id)?.observer.stop();
    this.timeline.in(noticedAfterMs, () => this.killAgent(id));
  }

  setOverload(observer: string, level: number): void {
    this.#overloadLevels.set(observer, level);
    const id = observer === "own" ? coordinatorObserverId(COORDINATOR_ID) : observer;
    this.#input(() => this.#decider.onHeartbeat(id, { level }));
  }

  /** Stalls the coordinator's process. On resuming, its timers fire before it reads the queued input. */
  stall(durationMs: number): void {
    this.#isStalled = true;
    this.#isInputHeld = true;
    this.timeline.in(durationMs, () => {
      this.#isStalled = false;
      this.#tick();
    });
    this.timeline.in(durationMs + BACKLOG_MS, () => {
      if (this.#isStalled) return;
      this.#isInputHeld = false;
      for (const call of this.#heldCalls.splice(0)) call();
      this.#tick();
    });
  }

  stateOf(service: SimulatedService): string {
    return this.state.nodes.get(nodeKey(service.node))?.state ?? "gone";
  }

  /** For example "in" or "out by damping". The rule is omitted if the node's state alone decides. */
  rotationOf(service: SimulatedService): string {
    const rotation = this.state.nodes.get(nodeKey(service.node))?.rotation;
    if (rotation === undefined) return "gone";
    return rotation.rule === "state" ? rotation.place : `${rotation.place} by ${rotation.rule}`;
  }

  /** Transitions of one service, oldest first. */
  history(service: SimulatedService): readonly (Transition & { readonly atMs: number })[] {
    const key = nodeKey(service.node);
    return this.decisions.flatMap(({ atMs, transitions }) =>
      transitions.filter((each) => nodeKey(each.node) === key).map((each) => ({ ...each, atMs })),
    );
  }

  holdReasonOf(service: SimulatedService): string {
    return this.#decider.evaluate(service.node, this.#now())?.hold ?? "";
  }

  get #nowMs(): number {
    return this.timeline.nowMs;
  }

  #wallMs(): number {
    return WALL_START_MS + this.#nowMs + this.wallOffsetMs;
  }

  #now(): { nowMs: number; leaderNowMs: number } {
    return { nowMs: this.#nowMs, leaderNowMs: this.#leaderNowMs() };
  }

  #setMode(service: SimulatedService, mode: SimulatedService["mode"]): void {
    service.mode = mode;
    service.changedAtMs = this.#nowMs;
    if (mode !== "dead") return;
    const agent = this.#agents.get(this.agentOf(service) ?? "");
    if (agent?.isConnected === true) agent.observer.connectionLost(service, service.isSupervised);
    this.#coordinatorObserver.connectionLost(service, false);
  }

  #input(call: () => void): void {
    if (this.#isInputHeld) {
      this.#heldCalls.push(call);
      return;
    }
    call();
    this.#scheduleTick();
  }

  #scheduleTick(atMs = this.#nowMs): void {
    if (atMs >= this.#wakeAtMs) return;
    this.#wakeAtMs = atMs;
    this.timeline.at(atMs, () => {
      if (this.#wakeAtMs !== atMs || this.#isStalled) return;
      this.#tick();
    });
  }

  #tick(): void {
    this.#wakeAtMs = Infinity;
    const step = this.#decider.tick(this.#now());
    for (const { node, durationMs } of step.probes) {
      const service = this.services.find((each) => nodeKey(each.node) === nodeKey(node.node));
      if (service !== undefined) this.#coordinatorObserver.probe(service, durationMs);
    }
    if (step.decision !== null) this.#propose(step.decision);
    this.#scheduleTick(step.nextTickAtMs);
  }

  #propose(transitions: readonly Transition[]): void {
    for (const { node } of transitions) {
      if (this.#proposed.has(nodeKey(node)))
        this.violations.push(`two proposals in flight for ${nodeKey(node)}`);
      this.#proposed.add(nodeKey(node));
    }
    this.timeline.in(1 + this.random() * 6, () => this.#input(() => this.#apply(transitions)));
  }

  #apply(transitions: readonly Transition[]): void {
    for (const { node, from } of transitions) {
      const state = this.state.nodes.get(nodeKey(node))?.state;
      if (state !== from) this.violations.push(`${nodeKey(node)} went from ${from}, but was ${state}`);
      this.#proposed.delete(nodeKey(node));
    }
    this.#execute({ type: "cut", transitions });
    this.decisions.push({ atMs: this.#nowMs, transitions });
    this.#assign();
    this.#decider.onCommitted({ type: "cut", transitions });
  }

  #execute(command: Command): void {
    const payload = encodeCommand({ atMs: Math.round(this.#wallMs()), by: "simulation", command });
    const { result } = this.#machine.apply({ index: this.state.index + 1, term: 1, payload });
    if (!result.isAccepted) this.violations.push(`${command.type}: ${result.message}`);
    this.#checkBudget();
  }

  /** Runs the leader's time-based housekeeping every second. */
  #scheduleHousekeeping(): void {
    this.timeline.in(1_000, () => {
      if (!this.#isStalled) {
        const { leaderNowMs } = this.#now();
        for (const { command } of nodeChores(this.state, leaderNowMs)) this.#execute(command);
      }
      this.#scheduleHousekeeping();
    });
  }

  #checkBudget(): void {
    const removed = this.services.filter((service) => {
      const { state, rotation } = this.state.nodes.get(nodeKey(service.node)) ?? {};
      if (state === "healthy" && rotation?.place === "in" && service.mode === "answers")
        this.#broken.delete(service);
      return (
        rotation?.place === "out" &&
        (rotation.rule === "damping" || (rotation.rule === "state" && !this.#broken.has(service)))
      );
    });
    const share = this.state.config.value.clusters["web"]?.policy.removalBudget ?? 0;
    const allowed = Math.max(1, Math.floor(this.services.length * share));
    if (removed.length > allowed) {
      this.violations.push(`${removed.length} nodes are out on doubtful evidence, ${allowed} allowed`);
    }
  }

  #assign(): void {
    const mine = this.services.filter((service) => {
      const record = this.state.nodes.get(nodeKey(service.node));
      const agent = this.#agents.get(this.agentOf(service) ?? "");
      return record !== undefined && isCheckedByCoordinator(record, agent?.isConnected === true);
    });
    this.#coordinatorObserver.assign(mine);
  }
}
