/**
 * Turns reports and votes into decisions, for one coordinator. Deterministic: every call is given the time, and `tick`
 * returns what to do. The single owner commits the proposed decisions and reports back what was committed.
 */
import type { ClusterConfig } from "../../common/config/model.js";
import { freshnessMs } from "../../common/model/assignment.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import type { Transition } from "../../common/model/decision.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { Command } from "../state/commands.js";
import type { NodeRecord } from "../state/model.js";
import { CutQueue, isSameChange } from "./cut-queue.js";
import type { Change } from "./cut-queue.js";
import type { Evidence } from "./evidence.js";
import { ReportStore } from "./report-store.js";
import { NodeEvaluator } from "./node-evaluator.js";
import type { Evaluated } from "./node-evaluator.js";
import { NodeTracker } from "./node-tracker.js";
import type { TrackedNode } from "./node-tracker.js";
import { PROBE_MS, ProbePlanner, scheduledNode } from "./probe-planner.js";
import { tally } from "./tally.js";
import type { Tally } from "./tally.js";
import { committedOf, desiredChange, desiredState, isConclusivelyDown, transitionOf } from "./transitions.js";
import { coordinatorObserverId } from "./context.js";
import type { DeciderContext, MemberVote, DeciderTime } from "./context.js";

export type ProbeWish = { readonly node: ScheduledNode; readonly durationMs: number };

export type DeciderStep = {
  /** To be committed now; the owner answers with `committed` or `rejected`. */
  readonly cut: readonly Transition[] | null;
  /** Nodes on which this coordinator has formed its vote anew. */
  readonly voted: readonly NodeRef[];
  /** Nodes at which this coordinator should look for itself. */
  readonly probes: readonly ProbeWish[];
  /** Monotonic milliseconds at which the next `tick` is due, if nothing arrives before. */
  readonly nextTickAtMs: number;
};

/** A node as it is judged at this moment. */
export type NodeJudgement = Evaluated & {
  readonly record: NodeRecord;
  readonly cluster: ClusterConfig;
  readonly tally: Tally;
  readonly votes: readonly MemberVote[];
  /** What keeps the committed state from following the votes; null: nothing, or they agree. */
  readonly hold: string | null;
};

/** Coordinators repeat their votes more often than this; an older one is of somebody who went. Milliseconds. */
const VOTE_FRESH_MS = 5_000;
/** Judged without a break, which takes some milliseconds; the others have their turn in the next tick. */
const NODES_PER_TICK = 250;
/** A cut waits no longer than this for nodes that are still to be judged. Milliseconds. */
const CUT_LATE_MS = 250;
/** A tick this late means that we stood still: what arrived meanwhile has to be read first. Milliseconds. */
const STALL_MS = 1_000;
const AFTER_STALL_MS = 2_000;

export class Decider {
  readonly #world: DeciderContext;
  readonly #knowledge = new ReportStore();
  readonly #judge: NodeEvaluator;
  readonly #tracker: NodeTracker;
  readonly #probes = new ProbePlanner(this.#knowledge);
  readonly #queue = new CutQueue();
  readonly #dirty = new Set<NodeKey>();
  /** When each other coordinator last said that its votes still stand. */
  readonly #heardAtMs = new Map<string, number>();
  #isLeader = false;
  #term = 0;
  #leaderSinceMs: number;
  #graceUntilMs = Number.NEGATIVE_INFINITY;

  constructor(world: DeciderContext, nowMs: number) {
    this.#world = world;
    this.#judge = new NodeEvaluator(world, this.#knowledge);
    this.#tracker = new NodeTracker(world, this.#knowledge, (key) => this.#queue.forget(key));
    this.#leaderSinceMs = nowMs;
    this.#knowledge.onConnected(coordinatorObserverId(world.coordinatorId), world.coordinatorId, nowMs);
  }

  reports(observer: string, reports: readonly ObservationReport[], nowMs: number): void {
    for (const report of reports) {
      const key = nodeKey(report.node);
      const record = this.#world.state.nodes.get(key);
      if (record === undefined) continue;
      this.#tracker.track(key, record, nowMs);
      if (this.#knowledge.receive(observer, report)) this.#dirty.add(key);
    }
  }

  heartbeat(observer: string, doubt: Pick<ObserverOverload, "level" | "cause">): void {
    if (this.#knowledge.setOverload(observer, doubt.level, doubt.cause)) this.#touchNodesOf(observer);
  }

  observerFound(observer: string, bootId: string, nowMs: number): void {
    this.#knowledge.onConnected(observer, bootId, nowMs);
    this.#touchNodesOf(observer);
  }

  observerLost(observer: string, nowMs: number): void {
    this.#knowledge.onDisconnected(observer, nowMs);
    this.#touchNodesOf(observer);
  }

  /** Another coordinator's vote. One on an earlier life of the node does not count. */
  vote(node: NodeRef, vote: MemberVote, nowMs: number): void {
    const key = nodeKey(node);
    const record = this.#world.state.nodes.get(key);
    if (record === undefined || record.epoch !== vote.epoch) return;
    this.#tracker.track(key, record, nowMs).votes.set(vote.ballot.voter, { vote, atMs: nowMs });
    this.#dirty.add(key);
  }

  /** All votes of a coordinator still stand. */
  heard(voter: string, nowMs: number): void {
    this.#heardAtMs.set(voter, nowMs);
  }

  /** A coordinator begins to vote anew, or went. */
  forgetVoter(voter: string): void {
    this.#heardAtMs.delete(voter);
    for (const [key, { votes }] of this.#tracker.nodes) if (votes.delete(voter)) this.#dirty.add(key);
  }

  leadership(isLeader: boolean, nowMs: number, term = 0): void {
    if (isLeader === this.#isLeader && term === this.#term) return;
    this.#isLeader = isLeader;
    this.#term = term;
    this.#heardAtMs.clear();
    this.#leaderSinceMs = nowMs;
    this.#queue.clear();
    // Votes of an earlier term may rest on evidence that is gone: everybody votes again.
    for (const { votes } of this.#tracker.nodes.values()) votes.clear();
    this.#tracker.restartSilence(nowMs);
    this.#touchAll();
  }

  /** An entry was applied, whoever proposed it. */
  committed(command: Command | null): void {
    if (command === null) return;
    if (command.type === "cut") this.#settle(command.transitions);
    else if (command.type === "applyConfig") this.#touchAll();
    else if (command.type === "declareNodes")
      for (const node of command.nodes) this.#dirty.add(nodeKey(node));
    else if (command.type === "removeAgent") this.#knowledge.forgetObserver(command.agentId);
    else if ("node" in command) this.#dirty.add(nodeKey(command.node));
  }

  /** A snapshot has replaced the state. */
  replaced(): void {
    this.#touchAll();
  }

  /** A cut was not committed; its nodes are judged afresh. */
  rejected(transitions: readonly Transition[]): void {
    this.#settle(transitions);
  }

  tick({ nowMs }: DeciderTime): DeciderStep {
    this.#noticeStall(nowMs);
    if (nowMs >= this.#tracker.nextSweepMs) this.#tracker.sweep(this.#dirty, nowMs);
    const probes: ProbeWish[] = [];
    const voted: NodeRef[] = [];
    let judged = 0;
    for (const key of this.#dirty) {
      if (judged === NODES_PER_TICK) break;
      judged++;
      this.#dirty.delete(key);
      const wish = this.#evaluate(key, nowMs);
      if (wish !== null) probes.push(wish);
      const record = this.#world.state.nodes.get(key);
      if (record !== undefined) voted.push(record);
    }
    // What fails together leaves together: first everybody is heard, unless that never ends.
    const lateMs = this.#dirty.size === 0 ? 0 : CUT_LATE_MS;
    const cut = this.#queue.dueAtMs(nowMs) + lateMs <= nowMs ? this.#takeCut(nowMs) : null;
    const nextTickAtMs =
      this.#dirty.size > 0 ? nowMs : Math.min(this.#tracker.nextSweepMs, this.#queue.dueAtMs(nowMs));
    return { cut, voted, probes, nextTickAtMs };
  }

  /** Judges a node now, changing nothing. Null: no such node. */
  judgement(node: NodeRef, { nowMs }: DeciderTime): NodeJudgement | null {
    const key = nodeKey(node);
    const known = this.#find(key);
    if (known === null) return null;
    const { record, cluster } = known;
    const tracked = this.#tracker.nodes.get(key);
    const judged = this.#judge.evaluate(record, cluster, tracked?.sinceMs ?? nowMs, nowMs);
    const own = this.#judge.vote(record, judged);
    const others = tracked?.epoch === record.epoch ? this.#countedVotes(tracked, nowMs) : [];
    const votes = [own, ...others.filter((vote) => vote.ballot.voter !== own.ballot.voter)];
    const counted = this.#tally(votes, cluster);
    const to = desiredState(record, counted, nowMs - (tracked?.informedAtMs ?? nowMs));
    const isConclusive = isConclusivelyDown(to, votes);
    const hold = to === record.state ? null : this.#warmUp(record, cluster, { to, isConclusive }, nowMs);
    const { evidence, verdict } = judged;
    return { evidence, verdict, record, cluster, tally: counted, votes, hold };
  }

  /** What was heard of a node, without a judgement. */
  evidenceOf(node: NodeRef, { nowMs }: DeciderTime): readonly Evidence[] {
    const known = this.#find(nodeKey(node));
    return known === null ? [] : this.#judge.evidenceOf(known.record, known.cluster, nowMs);
  }

  /** This coordinator's own vote, for the leader; null: it has none yet. */
  ownVote(node: NodeRef): MemberVote | null {
    return this.#tracker.nodes.get(nodeKey(node))?.votes.get(this.#world.coordinatorId)?.vote ?? null;
  }

  /** A process that stood still would take its own deafness for everybody's silence. */
  #noticeStall(nowMs: number): void {
    const { nextSweepMs } = this.#tracker;
    if (nextSweepMs === Number.NEGATIVE_INFINITY || nowMs - nextSweepMs < STALL_MS) return;
    this.#graceUntilMs = nowMs + AFTER_STALL_MS;
    this.#tracker.restartSilence(nowMs);
  }

  /** Forms this coordinator's vote, counts, and notes what should change. */
  #evaluate(key: NodeKey, nowMs: number): ProbeWish | null {
    const known = this.#find(key);
    if (known === null) return null;
    const { record, cluster } = known;
    const tracked = this.#tracker.track(key, record, nowMs);
    const judged = this.#judge.evaluate(record, cluster, tracked.sinceMs, nowMs);
    const { verdict } = judged;
    const own = this.#judge.vote(record, judged);
    tracked.votes.set(own.ballot.voter, { vote: own, atMs: nowMs });

    const votes = this.#countedVotes(tracked, nowMs);
    const counted = this.#tally(votes, cluster);
    this.#tracker.noteSilence(tracked, counted.kind === "silent", nowMs);
    const to = desiredState(record, counted, nowMs - tracked.informedAtMs);
    const change = desiredChange(this.#world.state, record, to, votes, judged);
    const isWanted =
      !isSameChange(change, committedOf(record)) && this.#warmUp(record, cluster, change, nowMs) === null;
    this.#queue.want(key, this.#isLeader && isWanted ? change : null, nowMs);
    this.#queue.accuse(key, verdict.isAccused && to === record.state && to !== verdict.state, nowMs);

    this.#tracker.reschedule(tracked, record, verdict, nowMs);
    if (!this.#probes.claim(key, tracked, verdict, nowMs)) return null;
    return { node: scheduledNode(record, cluster), durationMs: PROBE_MS };
  }

  /** Of members, on the configuration that counts, and said or repeated lately. */
  #countedVotes(tracked: TrackedNode, nowMs: number): readonly MemberVote[] {
    const members = this.#world.members();
    const { revision } = this.#world.state.config;
    return [...tracked.votes].flatMap(([voter, { vote, atMs }]) => {
      const saidAtMs = Math.max(atMs, this.#heardAtMs.get(voter) ?? atMs);
      const isFresh = nowMs - saidAtMs < VOTE_FRESH_MS;
      return isFresh && vote.policyRevision === revision && members.includes(voter) ? [vote] : [];
    });
  }

  #tally(votes: readonly MemberVote[], cluster: ClusterConfig): Tally {
    return tally(votes, cluster.policy.quorum, this.#world.members().length);
  }

  /**
   * Why a change for the worse has to wait; null: it does not. A coordinator that just began to lead, or stood still, has
   * not heard everybody yet, and may take that for silence. Nobody loses anything by the first word on a node.
   */
  #warmUp(
    record: NodeRecord,
    cluster: ClusterConfig,
    { to, isConclusive }: Pick<Change, "to" | "isConclusive">,
    nowMs: number,
  ): string | null {
    if (to === "healthy" || isConclusive || record.heldState === "unknown") return null;
    const roundsMs = cluster.checks.map((check) => Math.max(freshnessMs(check, 0), 2 * check.everyMs));
    const leftMs = Math.max(this.#leaderSinceMs + Math.max(0, ...roundsMs), this.#graceUntilMs) - nowMs;
    if (leftMs <= 0) return null;
    return `the leader is warming up and collects check results for another ${Math.ceil(leftMs / 1_000)} s`;
  }

  #takeCut(nowMs: number): readonly Transition[] | null {
    const transitions = this.#queue.take().flatMap(([key, change]) => {
      const record = this.#find(key)?.record;
      if (record === undefined) {
        this.#queue.settle(key);
        return [];
      }
      const votes = this.#countedVotes(this.#tracker.track(key, record, nowMs), nowMs);
      return [{ ...transitionOf(record, change, votes), zone: this.#world.zoneOf(record) }];
    });
    return transitions.length === 0 ? null : transitions;
  }

  #settle(transitions: readonly Transition[]): void {
    for (const { node } of transitions) {
      this.#queue.settle(nodeKey(node));
      this.#dirty.add(nodeKey(node));
    }
  }

  #find(key: NodeKey): { record: NodeRecord; cluster: ClusterConfig } | null {
    const record = this.#world.state.nodes.get(key);
    const cluster = record && this.#world.state.config.value.clusters[record.cluster];
    return record === undefined || cluster === undefined ? null : { record, cluster };
  }

  #touchNodesOf(observer: string): void {
    for (const key of this.#knowledge.nodesOf(observer)) this.#dirty.add(key);
  }

  #touchAll(): void {
    for (const key of this.#world.state.nodes.keys()) this.#dirty.add(key);
  }
}
