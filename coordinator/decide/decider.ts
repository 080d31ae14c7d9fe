/**
 * Turns reports and votes into decisions, for one coordinator. Deterministic: every call is given the time, and `tick`
 * returns what to do. The caller commits the proposed decisions and reports back what was committed.
 */
import { hasRoleCheck } from "../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { freshnessMs } from "../../common/model/assignment.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import type { Transition } from "../../common/model/decision.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { predatesPromotion, promotingClusterOf } from "../cluster-types/promotions.js";
import { rulesOf } from "../cluster-types/rules-of.js";
import type { Command } from "../state/commands.js";
import type { NodeRecord } from "../state/model.js";
import { clusterNodes } from "../state/state.js";
import { checkedRoleOf, isRoleChecked } from "./checked-role.js";
import { DecisionQueue, isSameChange } from "./decision-queue.js";
import type { NodeStateChange } from "./decision-queue.js";
import { doubtOf } from "./doubt.js";
import type { Doubt } from "./doubt.js";
import { overdueMs } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";
import { ReportStore } from "../evidence/report-store.js";
import { NodeEvaluator } from "./node-evaluator.js";
import type { EvaluatedNode } from "./node-evaluator.js";
import { SETTLED_SWEEP_MS, NodeTracker } from "./node-tracker.js";
import type { TrackedNode } from "./node-tracker.js";
import { PROBE_MS, ProbePlanner, scheduledNode } from "./probe-planner.js";
import { SILENCE_MS, tally } from "./tally.js";
import type { Tally } from "./tally.js";
import { committedOf, desiredChange, desiredState, isConclusivelyDown, transitionOf } from "./transitions.js";
import { coordinatorObserverId } from "./context.js";
import type { DeciderContext, MemberVote, DeciderTime } from "./context.js";

export type PlannedProbe = { readonly node: ScheduledNode; readonly durationMs: number };

export type DeciderStep = {
  /** The decision to commit now. The caller reports the result through `onCommitted` or `onRejected`. */
  readonly decision: readonly Transition[] | null;
  /** Nodes for which this coordinator has recomputed its vote. */
  readonly voted: readonly NodeRef[];
  /** Nodes that this coordinator should probe. */
  readonly probes: readonly PlannedProbe[];
  /** When the next `tick` is due if no input arrives before, in monotonic milliseconds. */
  readonly nextTickAtMs: number;
};

export type NodeEvaluation = EvaluatedNode & {
  readonly record: NodeRecord;
  readonly cluster: ClusterConfig;
  readonly tally: Tally;
  readonly votes: readonly MemberVote[];
  /** Why the state change that the votes call for must wait. Null if it need not. */
  readonly hold: string | null;
};

/** A vote expires unless its coordinator repeats it or sends a heartbeat within this time. */
const VOTE_FRESH_MS = 5_000;
/** Bounds how long one tick blocks the event loop, to a few milliseconds. */
const NODES_PER_TICK = 250;
/** How long a due decision waits for nodes that have not been evaluated yet. */
const DECISION_DELAY_MAX_MS = 250;
/** A tick this late means that this process stalled, and must first read the input that arrived meanwhile. */
const STALL_MS = 1_000;
const STALL_GRACE_MS = 2_000;
/** How many stalls in a row get a grace period. Without a limit, a starved leader would never mark a node down. */
const STALL_GRACES_MAX = 3;
/** Stalls count as in a row until this process has run without one for long enough to make a node unknown. */
const STALL_GAP_MS = SILENCE_MS + STALL_GRACE_MS;

export class Decider {
  readonly #context: DeciderContext;
  readonly #store = new ReportStore();
  readonly #evaluator: NodeEvaluator;
  readonly #tracker: NodeTracker;
  readonly #probes: ProbePlanner;
  readonly #queue = new DecisionQueue();
  readonly #dirty = new Set<NodeKey>();
  /** The time of each other coordinator's last heartbeat, which renews its votes. */
  readonly #heartbeatAtMs = new Map<string, number>();
  /** Counts the reports with news and the commits. A routine report on a settled node matters only after one of them. */
  #changes = 0;
  /** That count at the last commit, and at the last news in each cluster since. */
  #committedAt = 0;
  readonly #changedAt = new Map<string, number>();
  #isLeader = false;
  #term = 0;
  #leaderSinceMs: number;
  #graceUntilMs = Number.NEGATIVE_INFINITY;
  #stallEndedAtMs = Number.NEGATIVE_INFINITY;
  #stallsInRow = 0;

  constructor(context: DeciderContext, nowMs: number) {
    this.#context = context;
    this.#evaluator = new NodeEvaluator(context, this.#store);
    this.#probes = new ProbePlanner(context, this.#store);
    this.#tracker = new NodeTracker(context, this.#store, (key) => this.#queue.forget(key));
    this.#leaderSinceMs = nowMs;
    this.#store.onConnected(coordinatorObserverId(context.coordinatorId), context.coordinatorId, nowMs);
  }

  /** Returns whether a `tick` is due. */
  onReports(observer: string, reports: readonly ObservationReport[], nowMs: number): boolean {
    for (const report of reports) {
      const key = nodeKey(report.node);
      const record = this.#context.state.nodes.get(key);
      if (record === undefined) continue;
      const tracked = this.#tracker.track(key, record, nowMs);
      const { settledAt } = tracked;
      const isRoutine = this.#store.isRoutine(observer, key, report);
      if (!this.#store.receive(observer, report)) continue;
      // A replica's verdict also depends on its primary's reports, and on the state.
      if (!isRoutine) this.#changedAt.set(record.cluster, ++this.#changes);
      const changedAt = Math.max(this.#committedAt, this.#changedAt.get(record.cluster) ?? 0);
      if (settledAt === null || settledAt < changedAt) this.#dirty.add(key);
      else this.#tracker.postpone(tracked, observer, report);
    }
    return this.#dirty.size > 0;
  }

  onHeartbeat(observer: string, overload: Pick<ObserverOverload, "level">): void {
    if (this.#store.setOverload(observer, overload.level)) this.#markDirtyFor(observer);
  }

  observerConnected(observer: string, bootId: string, nowMs: number): void {
    this.#store.onConnected(observer, bootId, nowMs);
    this.#markDirtyFor(observer);
  }

  observerDisconnected(observer: string, nowMs: number): void {
    this.#store.onDisconnected(observer, nowMs);
    this.#markDirtyFor(observer);
  }

  /** Records another coordinator's vote, unless it is for a different epoch of the node. */
  vote(node: NodeRef, vote: MemberVote, nowMs: number): void {
    const key = nodeKey(node);
    const record = this.#context.state.nodes.get(key);
    if (record === undefined || record.epoch !== vote.epoch) return;
    this.#tracker.track(key, record, nowMs).votes.set(vote.ballot.voter, { vote, atMs: nowMs });
    this.#dirty.add(key);
  }

  /** Renews all votes of a coordinator. */
  renewVotes(voter: string, nowMs: number): void {
    this.#heartbeatAtMs.set(voter, nowMs);
  }

  /** Drops a coordinator's votes when its stream opens or closes. */
  forgetVoter(voter: string): void {
    this.#heartbeatAtMs.delete(voter);
    for (const [key, { votes }] of this.#tracker.nodes) if (votes.delete(voter)) this.#dirty.add(key);
  }

  onLeadership(isLeader: boolean, nowMs: number, term = 0): void {
    if (isLeader === this.#isLeader && term === this.#term) return;
    this.#isLeader = isLeader;
    this.#term = term;
    this.#heartbeatAtMs.clear();
    this.#leaderSinceMs = nowMs;
    this.#queue.clear();
    // Votes from an earlier term may rest on outdated evidence, so all coordinators vote again.
    for (const tracked of this.#tracker.nodes.values()) {
      tracked.votes.clear();
      tracked.isConfirmed = false;
    }
    this.#tracker.restartSilence(nowMs);
    this.markAllDirty();
  }

  /** Call for every applied log entry, including those that another coordinator proposed. */
  onCommitted(command: Command | null): void {
    this.#committedAt = ++this.#changes;
    this.#changedAt.clear();
    if (command === null) return;
    const promoting = promotingClusterOf(command);
    if (command.type === "cut") this.#settle(command.transitions);
    else if (command.type === "applyConfig") this.markAllDirty();
    else if (command.type === "declareNodes")
      for (const node of command.nodes) this.#dirty.add(nodeKey(node));
    else if (promoting !== null)
      for (const node of clusterNodes(this.#context.state, promoting)) this.#dirty.add(nodeKey(node));
    else if (command.type === "removeAgent") this.#store.forgetObserver(command.agentId);
    else if ("node" in command) this.#dirty.add(nodeKey(command.node));
  }

  /** Call when a promotion of the node has begun, and again when it has made the node the primary. */
  onPromoted(node: NodeRef, nowMs: number): void {
    const record = this.#context.state.nodes.get(nodeKey(node));
    if (record === undefined) return;
    this.#tracker.track(nodeKey(node), record, nowMs).promotedAtMs = nowMs;
    this.#dirty.add(nodeKey(node));
  }

  /** Call when a decision was not committed. Its nodes are evaluated again. */
  onRejected(transitions: readonly Transition[]): void {
    this.#settle(transitions);
  }

  tick({ nowMs }: DeciderTime): DeciderStep {
    this.#detectStall(nowMs);
    if (nowMs >= this.#tracker.nextSweepMs) this.#tracker.sweep(this.#dirty, nowMs);
    const probes: PlannedProbe[] = [];
    const voted: NodeRef[] = [];
    let evaluated = 0;
    for (const key of this.#dirty) {
      if (evaluated === NODES_PER_TICK) break;
      evaluated++;
      this.#dirty.delete(key);
      const probe = this.#updateNode(key, nowMs);
      if (probe !== null) probes.push(probe);
      const record = this.#context.state.nodes.get(key);
      if (record !== undefined) voted.push(record);
    }
    // Evaluate all dirty nodes first, up to a time limit, so that nodes that fail together share a decision.
    const delayMs = this.#dirty.size === 0 ? 0 : DECISION_DELAY_MAX_MS;
    const decision = this.#queue.dueAtMs(nowMs) + delayMs <= nowMs ? this.#takeDecision(nowMs) : null;
    const nextTickAtMs =
      this.#dirty.size > 0 ? nowMs : Math.min(this.#tracker.nextSweepMs, this.#queue.dueAtMs(nowMs));
    return { decision, voted, probes, nextTickAtMs };
  }

  /** Evaluates a node without side effects. Null if it does not exist. */
  evaluate(node: NodeRef, { nowMs }: DeciderTime): NodeEvaluation | null {
    const key = nodeKey(node);
    const found = this.#find(key);
    if (found === null) return null;
    const { record, cluster } = found;
    const tracked = this.#tracker.nodes.get(key);
    const evaluated = this.#evaluator.evaluate(record, cluster, tracked?.sinceMs ?? nowMs, nowMs);
    const own = this.#evaluator.vote(record, evaluated);
    const others = tracked?.epoch === record.epoch ? this.#countedVotes(tracked, nowMs) : [];
    const votes = [own, ...others.filter((vote) => vote.ballot.voter !== own.ballot.voter)];
    const counted = this.#tally(votes, cluster);
    const to = desiredState(record, counted, nowMs - (tracked?.informedAtMs ?? nowMs));
    const isConclusive = isConclusivelyDown(to, votes);
    const hold = to === record.state ? null : this.#warmUpHold(record, cluster, { to, isConclusive }, nowMs);
    const { evidence, verdict } = evaluated;
    return { evidence, verdict, record, cluster, tally: counted, votes, hold };
  }

  /** Why a healthy node's state cannot be trusted. Null if it can, as while `fall` debounces a failure. */
  doubtOf(record: NodeRecord, time: DeciderTime): Doubt | null {
    if (record.state !== "healthy" || this.#tracker.nodes.get(nodeKey(record))?.isConfirmed === true)
      return null;
    const evaluation = this.evaluate(record, time);
    return evaluation === null ? null : doubtOf(evaluation, evaluation.tally, evaluation.cluster);
  }

  evidenceOf(node: NodeRef, { nowMs }: DeciderTime): readonly Evidence[] {
    const found = this.#find(nodeKey(node));
    return found === null ? [] : this.#evaluator.evidenceOf(found.record, found.cluster, nowMs);
  }

  /** This coordinator's latest vote on a node, if it has one. */
  ownVote(node: NodeRef): MemberVote | null {
    return this.#tracker.nodes.get(nodeKey(node))?.votes.get(this.#context.coordinatorId)?.vote ?? null;
  }

  /** Starts a grace period after this process stalled, so that unread reports do not look like silent observers. */
  #detectStall(nowMs: number): void {
    const { nextSweepMs } = this.#tracker;
    if (nextSweepMs === Number.NEGATIVE_INFINITY || nowMs - nextSweepMs < STALL_MS) return;
    this.#stallsInRow = nextSweepMs - this.#stallEndedAtMs < STALL_GAP_MS ? this.#stallsInRow + 1 : 1;
    this.#stallEndedAtMs = nowMs;
    // Only the start of a stall counts as silence, so that one long stall cannot make a node unknown.
    if (this.#stallsInRow > STALL_GRACES_MAX)
      return this.#tracker.shortenSilence(nowMs - nextSweepMs - STALL_MS);
    this.#graceUntilMs = nowMs + STALL_GRACE_MS;
    this.#tracker.restartSilence(nowMs);
  }

  /** Recomputes this coordinator's vote, tallies all votes, and queues the resulting change. */
  #updateNode(key: NodeKey, nowMs: number): PlannedProbe | null {
    const found = this.#find(key);
    if (found === null) return null;
    const { record, cluster } = found;
    const tracked = this.#tracker.track(key, record, nowMs);
    const evaluated = this.#evaluator.evaluate(record, cluster, tracked.sinceMs, nowMs);
    const { evidence, verdict } = evaluated;
    const own = this.#evaluator.vote(record, evaluated);
    tracked.votes.set(own.ballot.voter, { vote: own, atMs: nowMs });

    const votes = this.#countedVotes(tracked, nowMs);
    const counted = this.#tally(votes, cluster);
    this.#tracker.noteSilence(tracked, counted.kind === "silent", nowMs);
    const to = desiredState(record, counted, nowMs - tracked.informedAtMs);
    const desired = desiredChange(this.#context.state, record, to, votes, evaluated);
    const committed = committedOf(record);
    const isHeld =
      !isSameChange(desired, committed) && this.#warmUpHold(record, cluster, desired, nowMs) !== null;
    if (isHeld || !tracked.isConfirmed) tracked.isConfirmed = doubtOf(evaluated, counted, cluster) === null;
    let change = isHeld ? committed : desired;
    // Writes to a demoted primary must stop even while a change of its state is held.
    if (hasRoleCheck(cluster)) {
      if (isRoleChecked(evidence, votes)) tracked.roleCheckedAtMs = nowMs;
      const memberCount = this.#context.members().length;
      const known = { evidence, votes, memberCount, uncheckedMs: nowMs - tracked.roleCheckedAtMs };
      change = { ...change, role: checkedRoleOf(this.#context.state, record, to, known) };
    }
    // Reads from a replica without the data must stop just as promptly.
    if (this.#isLeader && change.role !== null) {
      const reads = rulesOf(cluster).readVerdict(this.#context.state, record, {
        evidenceOf: (node) => (node === record ? evidence : this.#evaluator.evidenceOf(node, cluster, nowMs)),
        isConclusivelyDown: change.isConclusive,
        missingSinceMs: tracked.missingSinceMs,
        nowMs,
      });
      if (reads !== null) {
        tracked.missingSinceMs = reads.missingSinceMs;
        change = { ...change, readObjection: reads.objection };
      }
    }
    const isOutdated =
      nowMs - tracked.promotedAtMs < VOTE_FRESH_MS &&
      predatesPromotion(this.#context.state, record, change, evaluated, tracked);
    if (isOutdated) change = committed;
    const isWanted = !isSameChange(change, committed);
    this.#queue.setChange(key, this.#isLeader && isWanted ? change : null, nowMs);
    this.#queue.setSuspect(key, verdict.isSuspect && to === record.state && to !== verdict.state, nowMs);

    const isPending =
      isWanted ||
      isHeld ||
      isOutdated ||
      tracked.missingSinceMs !== null ||
      change.readObjection !== undefined;
    const isSettled =
      !isPending &&
      counted.kind === "decided" &&
      !hasRoleCheck(cluster) &&
      isPlainlyHealthy(record, evaluated);
    tracked.settledAt = isSettled ? this.#changes : null;
    tracked.sole = isSettled ? this.#soleSource(evidence, nowMs) : null;
    this.#tracker.reschedule(tracked, record, verdict, nowMs, isSettled ? this.#overdueInMs(evidence) : 0);
    if (!this.#probes.claim(key, tracked, verdict, nowMs)) return null;
    return { node: scheduledNode(record, cluster, this.#context.state.config.value), durationMs: PROBE_MS };
  }

  #soleSource(evidence: readonly Evidence[], nowMs: number): TrackedNode["sole"] {
    const [only, other] = evidence.filter(({ isOverdue }) => !isOverdue);
    if (only === undefined || other !== undefined) return null;
    const { observer, check } = only;
    const limitMs = overdueMs(check, this.#store.observer(observer).overloadLevel);
    return { observer, check: check.id, overdueMs: limitMs, untilMs: nowMs + SETTLED_SWEEP_MS };
  }

  #overdueInMs(evidence: readonly Evidence[]): number {
    const leftMs = ({ check, observer, ageMs }: Evidence): number =>
      overdueMs(check, this.#store.observer(observer).overloadLevel) - ageMs;
    return Math.min(...evidence.filter(({ isOverdue }) => !isOverdue).map(leftMs));
  }

  /** The votes that count: fresh ones, from current coordinators, for the current configuration revision. */
  #countedVotes(tracked: TrackedNode, nowMs: number): readonly MemberVote[] {
    const members = this.#context.members();
    const { revision } = this.#context.state.config;
    return [...tracked.votes].flatMap(([voter, { vote, atMs }]) => {
      const renewedAtMs = Math.max(atMs, this.#heartbeatAtMs.get(voter) ?? atMs);
      const isFresh = nowMs - renewedAtMs < VOTE_FRESH_MS;
      return isFresh && vote.policyRevision === revision && members.includes(voter) ? [vote] : [];
    });
  }

  #tally(votes: readonly MemberVote[], cluster: ClusterConfig): Tally {
    return tally(votes, cluster.policy.quorum, this.#context.members().length);
  }

  /**
   * Why a change for the worse must wait, or null if it need not. A leader that was just elected or has stalled has not
   * received all reports yet. A node's first state is never delayed, because that removes no traffic.
   */
  #warmUpHold(
    record: NodeRecord,
    cluster: ClusterConfig,
    { to, isConclusive }: Pick<NodeStateChange, "to" | "isConclusive">,
    nowMs: number,
  ): string | null {
    if (to === "healthy" || isConclusive || record.isStopped === true || record.heldState === "unknown")
      return null;
    const roundsMs = cluster.checks.map((check) => Math.max(freshnessMs(check, 0), 2 * check.everyMs));
    const remainingMs = Math.max(this.#leaderSinceMs + Math.max(0, ...roundsMs), this.#graceUntilMs) - nowMs;
    if (remainingMs <= 0) return null;
    return `the leader is warming up and collects check results for another ${Math.ceil(remainingMs / 1_000)} s`;
  }

  #takeDecision(nowMs: number): readonly Transition[] | null {
    const transitions = this.#queue.take().flatMap(([key, change]) => {
      const record = this.#find(key)?.record;
      if (record === undefined) {
        this.#queue.settle(key);
        return [];
      }
      const votes = this.#countedVotes(this.#tracker.track(key, record, nowMs), nowMs);
      return [{ ...transitionOf(record, change, votes), zone: this.#context.zoneOf(record) }];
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
    const record = this.#context.state.nodes.get(key);
    const cluster = record && this.#context.state.config.value.clusters[record.cluster];
    return record === undefined || cluster === undefined ? null : { record, cluster };
  }

  #markDirtyFor(observer: string): void {
    for (const key of this.#store.nodesOf(observer)) this.#dirty.add(key);
  }

  /** Evaluates every node again, for example after a snapshot has replaced the state. */
  markAllDirty(): void {
    for (const key of this.#context.state.nodes.keys()) this.#dirty.add(key);
  }
}

/** More passes cannot change the verdict. */
function isPlainlyHealthy(record: NodeRecord, { verdict, evidence }: EvaluatedNode): boolean {
  const current = evidence.filter(({ isOverdue }) => !isOverdue);
  return (
    record.state === "healthy" &&
    verdict.state === "healthy" &&
    !verdict.isSuspect &&
    !verdict.isProbeWanted &&
    current.length > 0 &&
    current.every(
      ({ history, check }) =>
        history.report.observation.outcome === "passed" && history.sameOutcome >= check.rise,
    )
  );
}
