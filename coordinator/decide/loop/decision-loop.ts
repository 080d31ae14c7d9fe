/**
 * Drives the decider: feeds it reports and votes, and commits its decisions while this coordinator is the leader. The
 * same timer drives the check dispatcher and the leader's chores.
 */
import type { Schedule } from "../../../agent/checks/schedule.js";
import type { Clock } from "../../../common/async/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Ballot, BallotEvidence, Transition } from "../../../common/model/decision.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Facts, ObservationReport } from "../../../common/model/observation.js";
import { promotedNodeOf } from "../../cluster-types/promotions.js";
import type { Fleet } from "../../fleet/fleet.js";
import type { NodeRecord } from "../../state/model.js";
import { Decider } from "../decider.js";
import type { Doubt } from "../doubt.js";
import {
  currentEvidence,
  isCurrentReport,
  nearestFirst,
  toBallotEvidence,
  type Evidence,
} from "../../evidence/evidence.js";
import { certificatesOf } from "../conditions/certificates.js";
import type { NodeCertificates } from "../conditions/certificates.js";
import { describeHold, factsOf, presentCause, warningsOf } from "../explain.js";
import { coordinatorObserverId } from "../context.js";
import type { MemberVote, DeciderTime } from "../context.js";
import type { Leadership, ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import { definitionOf } from "../../state/commands.js";
import { AgentAbsences } from "./agent-absences.js";
import { CheckDispatcher } from "./check-dispatcher.js";
import { ChoreRunner } from "./chore-runner.js";
import { hasResponded } from "../../evidence/report-store.js";
import type { ChoreRunnerOptions } from "./chore-runner.js";

export type DecisionLoopOptions = Pick<ChoreRunnerOptions, "moduleChores"> & {
  readonly coordinatorId: string;
  readonly replica: Replica;
  readonly fleet: Fleet;
  /** The caller must pass this schedule's reports to `onOwnReports`. */
  readonly schedule: Pick<Schedule, "assign" | "probe" | "selfDoubt">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "members">;
  /** Its wall time must be the leader's, to match the timestamps in the log. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called with the nodes whose votes were recomputed, whether or not they changed. */
  readonly onVoted?: (nodes: readonly NodeRef[]) => void;
};

/** Receives the votes of the other coordinators while this one is the leader. */
export type MemberVotes = {
  vote(node: NodeRef, vote: MemberVote): void;
  /** A heartbeat, which renews all votes of a coordinator. */
  renew(voter: string): void;
  /** Drops a coordinator's votes when its stream opens or closes. */
  forget(voter: string): void;
};

/** The delay before the changes of a failed decision are proposed again. */
const DECISION_RETRY_MS = 250;
/** Limits the nodes listed in a decision's log message, to keep it readable. */
const LOGGED_NODES_MAX = 20;

/** Runs from its construction until `close()`. */
export class DecisionLoop {
  readonly #options: DecisionLoopOptions;
  readonly #observerId: string;
  readonly #decider: Decider;
  readonly #absences: AgentAbsences;
  readonly #checks: CheckDispatcher;
  readonly #chores: ChoreRunner;
  readonly #unsubscribe: readonly (() => void)[];
  #wakeAtMs = Infinity;
  #cancelWake: () => void = () => undefined;
  readonly #closing = new AbortController();

  constructor(options: DecisionLoopOptions) {
    const { coordinatorId, replica, fleet, log, clock } = options;
    this.#options = options;
    this.#observerId = coordinatorObserverId(coordinatorId);
    const startedAtMs = clock.monotonicMs();
    const wakeAt = (atMs: number): void => this.#wakeAt(atMs);
    this.#absences = new AgentAbsences(replica.state, startedAtMs);
    this.#checks = new CheckDispatcher({ ...options, absences: this.#absences, wakeAt });
    this.#chores = new ChoreRunner({ ...options, absences: this.#absences, wakeAt });
    this.#decider = new Decider(
      {
        coordinatorId,
        state: replica.state,
        members: () => log.members(),
        localAgentOf: (node) => fleet.localAgentOf(node),
        zoneOf: (node) => this.#zoneOf(node),
        mayProbe: (node) => fleet.canReach(node),
      },
      startedAtMs,
    );
    this.#unsubscribe = [fleet.listen(this.#fleetListener()), ...this.#listenToLog()];
    for (const session of fleet.sessions()) {
      if (session.isConnected) this.#decider.observerConnected(session.id, session.bootId, startedAtMs);
      this.#decider.onHeartbeat(session.id, session.selfDoubt);
    }
    this.#wakeAt(startedAtMs);
  }

  /** Receives the reports of this coordinator's own checks, timed by its monotonic clock. */
  onOwnReports(reports: readonly ObservationReport[]): void {
    this.#onReports(this.#observerId, reports);
  }

  /** This coordinator's latest vote on a node, if it has one. */
  ownVote(node: NodeRef): MemberVote | null {
    return this.#decider.ownVote(node);
  }

  readonly memberVotes: MemberVotes = {
    vote: (node, vote) => {
      this.#decider.vote(node, vote, this.#nowMs());
      this.#wakeAt(this.#nowMs());
    },
    renew: (voter) => this.#decider.renewVotes(voter, this.#nowMs()),
    forget: (voter) => {
      this.#decider.forgetVoter(voter);
      this.#wakeAt(this.#nowMs());
    },
  };

  /** This coordinator's vote in the form that a decision stores. Null if the node does not exist. */
  ballotOf(node: NodeRef): Ballot | null {
    const votes = this.#decider.evaluate(node, this.#now())?.votes ?? [];
    return votes.find((vote) => vote.ballot.voter === this.#options.coordinatorId)?.ballot ?? null;
  }

  /** Why the committed state does not follow the verdict. Empty if they agree. */
  holdReasonOf(node: NodeRef): string {
    const evaluation = this.#decider.evaluate(node, this.#now());
    return evaluation === null ? "" : describeHold(evaluation);
  }

  doubtOf(node: NodeRecord): Doubt | null {
    return this.#decider.doubtOf(node, this.#now());
  }

  /** Every observer's latest report on every check, nearest observer first. */
  evidenceOf(node: NodeRef): readonly BallotEvidence[] {
    return nearestFirst(this.#evidence(node)).map(toBallotEvidence);
  }

  currentEvidenceOf(node: NodeRef): readonly BallotEvidence[] {
    return nearestFirst(this.#evidence(node).filter(isCurrentReport)).map(toBallotEvidence);
  }

  presentCauseOf(node: NodeRef): string | null {
    const evaluation = this.#decider.evaluate(node, this.#now());
    return evaluation === null ? null : presentCause(evaluation);
  }

  factsOf(node: NodeRef): Facts {
    return factsOf(this.#evidence(node));
  }

  /** The facts of the nearest check that has a run ID, and the monotonic time of the node's last reply to any observer. */
  repliesOf(node: NodeRef): { readonly facts: Facts; readonly repliedAtMs: number | null } {
    const evidence = this.#evidence(node);
    const replies = evidence.map(({ history }) => history.report).filter(hasResponded);
    const repliedAtMs = replies.length === 0 ? null : Math.max(...replies.map(({ takenAtMs }) => takenAtMs));
    const nearest = nearestFirst(currentEvidence(evidence)).find(({ history }) => "run_id" in history.facts);
    return { facts: nearest?.history.facts ?? {}, repliedAtMs };
  }

  warningsOf(node: NodeRef): readonly string[] {
    return warningsOf(this.#evidence(node));
  }

  certificatesOf(node: NodeRef): NodeCertificates {
    return certificatesOf(this.#evidence(node));
  }

  /** Checks these nodes immediately, from their local agents and from this coordinator. */
  checkNow(nodes: readonly NodeRef[]): void {
    for (const node of nodes) this.#checks.recheck(node);
  }

  close(): void {
    this.#closing.abort();
    this.#cancelWake();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #fleetListener(): Parameters<Fleet["listen"]>[0] {
    return {
      onReports: (agentId, reports) => this.#onReports(agentId, reports),
      onHeartbeat: (agentId, overload) => {
        this.#decider.onHeartbeat(agentId, overload);
        // The heartbeat may report a pool server that the leader is waiting for.
        if (this.#options.replica.state.poolServers.size > 0) this.#wakeAt(this.#nowMs());
      },
      onFound: (session) => {
        this.#absences.lostAtMs.delete(session.id);
        this.#decider.observerConnected(session.id, session.bootId, this.#nowMs());
        this.#decider.onHeartbeat(session.id, session.selfDoubt);
        this.#invalidate();
      },
      onLost: (session) => {
        this.#absences.lostAtMs.set(session.id, this.#nowMs());
        this.#decider.observerDisconnected(session.id, this.#nowMs());
        this.#invalidate();
      },
    };
  }

  #listenToLog(): readonly (() => void)[] {
    const { replica, log } = this.#options;
    const onLeadership = ({ isLeader, term }: Leadership): void => {
      this.#decider.onLeadership(isLeader, this.#nowMs(), term);
      this.#wakeAt(this.#nowMs());
    };
    onLeadership(log.leadership());
    return [
      log.onLeadership(onLeadership),
      replica.onReplaced(() => {
        this.#decider.markAllDirty();
        this.#invalidate();
      }),
      replica.onApplied(({ command, result }) => {
        if (command !== null && !definitionOf(command).updates.includes("decider")) return;
        if (result.isAccepted) this.#decider.onCommitted(command);
        const target = result.isAccepted ? promotedNodeOf(replica.state, command) : null;
        if (target !== null) this.#decider.onPromoted(target, this.#nowMs());
        if (command?.type === "removeAgent" && result.isAccepted)
          this.#absences.lostAtMs.delete(command.agentId);
        this.#invalidate();
      }),
    ];
  }

  #onReports(observer: string, reports: readonly ObservationReport[]): void {
    if (this.#decider.onReports(observer, reports, this.#nowMs())) this.#wakeAt(this.#nowMs());
  }

  #invalidate(): void {
    this.#checks.invalidate();
    this.#chores.invalidate();
    this.#wakeAt(this.#nowMs());
  }

  /** Schedules a run at `atMs` or earlier. Input from one event loop iteration is handled together. */
  #wakeAt(atMs: number): void {
    if (this.#closing.signal.aborted || atMs >= this.#wakeAtMs) return;
    this.#cancelWake();
    this.#wakeAtMs = atMs;
    this.#cancelWake = this.#options.clock.after(Math.max(0, Math.ceil(atMs - this.#nowMs())), () => {
      this.#wakeAtMs = Infinity;
      this.#tick();
    });
  }

  #tick(): void {
    if (this.#closing.signal.aborted) return;
    const { schedule } = this.#options;
    this.#checks.assign(this.#nowMs());
    this.#decider.onHeartbeat(this.#observerId, schedule.selfDoubt());
    const step = this.#decider.tick(this.#now());
    for (const probe of step.probes) this.#checks.probe(probe);
    if (step.voted.length > 0) this.#options.onVoted?.(step.voted);
    if (step.decision !== null) void this.#commit(step.decision);
    if (this.#options.log.leadership().isLeader) this.#chores.run();
    this.#wakeAt(step.nextTickAtMs);
  }

  async #commit(decision: readonly Transition[]): Promise<void> {
    const { replica, logger, clock, log } = this.#options;
    const startedMs = this.#nowMs();
    const { term } = log.leadership();
    try {
      const { result, position } = await replica.propose(
        { type: "cut", transitions: decision, term },
        "leader",
      );
      if (result.isAccepted) {
        const commitMs = Math.round(this.#nowMs() - startedMs);
        logger.info("cut.committed", { index: position.index, ...logFieldsOf(decision), commitMs });
        return;
      }
      const { code, message } = result;
      logger.warn("cut.refused", { index: position.index, code, message, ...logFieldsOf(decision) });
    } catch (thrown) {
      logger.warn("cut.failed", { message: messageOf(thrown), ...logFieldsOf(decision) });
    }
    await clock.sleep(DECISION_RETRY_MS, this.#closing.signal);
    this.#decider.onRejected(decision);
    this.#wakeAt(this.#nowMs());
  }

  #evidence(node: NodeRef): readonly Evidence[] {
    return this.#decider.evidenceOf(node, this.#now());
  }

  #zoneOf(node: NodeRef): string {
    const { replica, fleet } = this.#options;
    const agent = fleet.localAgentOf(node);
    return agent === null ? "" : (replica.state.agents.get(agent)?.zone ?? "");
  }

  /** The decider uses only `nowMs`, but reading the wall time also re-anchors that clock (see `leaderTime`). */
  #now(): DeciderTime {
    return { nowMs: this.#nowMs(), leaderNowMs: this.#options.clock.wallMs() };
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

/** The log fields of a decision. */
function logFieldsOf(decision: readonly Transition[]) {
  const nodes = decision.slice(0, LOGGED_NODES_MAX).map(({ node, from, to, cause, role }) => ({
    ...node,
    from,
    to,
    cause,
    ...(role === undefined ? {} : { role }),
  }));
  const omittedCount = decision.length - nodes.length;
  return { transitions: decision.length, nodes, ...(omittedCount === 0 ? {} : { not_named: omittedCount }) };
}
