/**
 * Drives the decider: feeds it reports and votes, and commits its decisions while this coordinator is the leader. The
 * same timer drives the check dispatcher and the leader's chores.
 */
import type { Schedule } from "../../../checks/schedule.js";
import type { Clock } from "../../../common/async/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Ballot, BallotEvidence, Transition } from "../../../common/model/decision.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Facts, ObservationReport } from "../../../common/model/observation.js";
import type { Fleet } from "../../fleet/fleet.js";
import { Decider } from "../decider.js";
import type { NodeJudgement } from "../decider.js";
import type { Evidence } from "../evidence.js";
import { certificatesOf } from "../certificates.js";
import type { NodeCertificates } from "../certificates.js";
import { ballotEvidence, explain, factsOf, warningsOf } from "../explain.js";
import type { NodeExplanation } from "../explain.js";
import type { Verdict } from "../verdict.js";
import { coordinatorObserverId } from "../context.js";
import type { MemberVote, DeciderTime } from "../context.js";
import type { Leadership, ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import { definitionOf } from "../../state/commands.js";
import { AgentAbsences } from "./agent-absences.js";
import { CheckDispatcher } from "./check-dispatcher.js";
import { ChoreRunner } from "./chore-runner.js";

export type DecisionLoopOptions = {
  readonly coordinatorId: string;
  readonly replica: Replica;
  readonly fleet: Fleet;
  /** Its reports have to arrive at `ownReports`. */
  readonly schedule: Pick<Schedule, "assign" | "probe" | "selfDoubt">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "members">;
  /** Its wall time is the leader's: what fits the stamps in the log. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** This coordinator has formed its votes on these nodes anew, though perhaps as they were. */
  readonly onVoted?: (nodes: readonly NodeRef[]) => void;
};

export interface DecisionLoop {
  /** What this coordinator's own schedule saw, on its own monotonic clock. */
  ownReports(reports: readonly ObservationReport[]): void;
  /** This coordinator's own vote, for the leader; null: it has none yet. */
  ownVote(node: NodeRef): MemberVote | null;
  /** What other coordinators tell while this one leads. */
  readonly memberVotes: MemberVotes;
  /** Null: no such node. */
  explain(node: NodeRef): NodeExplanation | null;
  verdictOf(node: NodeRef): Verdict | null;
  /** The verdict as it would stand in a cut. Null: no such node. */
  ballotOf(node: NodeRef): Ballot | null;
  /** What keeps the committed state from following the verdict; empty when they agree. */
  holdOf(node: NodeRef): string;
  /** Every observer's last word on every check, nearest observer first. */
  evidenceOf(node: NodeRef): readonly BallotEvidence[];
  factsOf(node: NodeRef): Facts;
  warningsOf(node: NodeRef): readonly string[];
  certificatesOf(node: NodeRef): NodeCertificates;
  /** Has whoever stands beside these nodes, or this coordinator, look at them at once. */
  look(nodes: readonly NodeRef[]): void;
  close(): void;
}

/** The leader's ear for the other coordinators' votes. */
export type MemberVotes = {
  vote(node: NodeRef, vote: MemberVote): void;
  /** All votes of a coordinator still stand. */
  heard(voter: string): void;
  /** A coordinator begins anew, or went. */
  forget(voter: string): void;
};

/** What is still wanted after a cut failed is proposed again after this time. Milliseconds. */
const CUT_RETRY_MS = 250;
/** Of the nodes of one cut, in the log: a line that names hundreds is read by nobody. */
const NODES_NAMED = 20;

export function startDecisionLoop(options: DecisionLoopOptions): DecisionLoop {
  return new RunningLoop(options);
}

class RunningLoop implements DecisionLoop {
  readonly #options: DecisionLoopOptions;
  readonly #own: string;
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
    this.#own = coordinatorObserverId(coordinatorId);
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
      if (session.isConnected) this.#decider.observerFound(session.id, session.bootId, startedAtMs);
      this.#decider.heartbeat(session.id, session.selfDoubt);
    }
    this.#wakeAt(startedAtMs);
  }

  ownReports(reports: readonly ObservationReport[]): void {
    this.#reports(this.#own, reports);
  }

  ownVote(node: NodeRef): MemberVote | null {
    return this.#decider.ownVote(node);
  }

  readonly memberVotes: MemberVotes = {
    vote: (node, vote) => {
      this.#decider.vote(node, vote, this.#nowMs());
      this.#wakeAt(this.#nowMs());
    },
    heard: (voter) => this.#decider.heard(voter, this.#nowMs()),
    forget: (voter) => {
      this.#decider.forgetVoter(voter);
      this.#wakeAt(this.#nowMs());
    },
  };

  explain(node: NodeRef): NodeExplanation | null {
    const judgement = this.#judgement(node);
    return judgement === null ? null : explain(judgement);
  }

  verdictOf(node: NodeRef): Verdict | null {
    return this.#judgement(node)?.verdict ?? null;
  }

  ballotOf(node: NodeRef): Ballot | null {
    const votes = this.#judgement(node)?.votes ?? [];
    return votes.find((vote) => vote.ballot.voter === this.#options.coordinatorId)?.ballot ?? null;
  }

  holdOf(node: NodeRef): string {
    return this.explain(node)?.hold ?? "";
  }

  evidenceOf(node: NodeRef): readonly BallotEvidence[] {
    return ballotEvidence(this.#evidence(node));
  }

  factsOf(node: NodeRef): Facts {
    return factsOf(this.#evidence(node));
  }

  warningsOf(node: NodeRef): readonly string[] {
    return warningsOf(this.#evidence(node));
  }

  certificatesOf(node: NodeRef): NodeCertificates {
    return certificatesOf(this.#evidence(node));
  }

  look(nodes: readonly NodeRef[]): void {
    for (const node of nodes) this.#checks.recheck(node);
  }

  close(): void {
    this.#closing.abort();
    this.#cancelWake();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #fleetListener(): Parameters<Fleet["listen"]>[0] {
    return {
      onReports: (agentId, reports) => this.#reports(agentId, reports),
      onHeartbeat: (agentId, doubt) => {
        this.#decider.heartbeat(agentId, doubt);
        // It may tell of a server that the tier waits for.
        if (this.#options.replica.state.poolServers.size > 0) this.#wakeAt(this.#nowMs());
      },
      onFound: (session) => {
        this.#absences.lostAtMs.delete(session.id);
        this.#decider.observerFound(session.id, session.bootId, this.#nowMs());
        this.#decider.heartbeat(session.id, session.selfDoubt);
        this.#invalidate();
      },
      onLost: (session) => {
        this.#absences.lostAtMs.set(session.id, this.#nowMs());
        this.#decider.observerLost(session.id, this.#nowMs());
        this.#invalidate();
      },
    };
  }

  #listenToLog(): readonly (() => void)[] {
    const { replica, log } = this.#options;
    const follow = ({ isLeader, term }: Leadership): void => {
      this.#decider.leadership(isLeader, this.#nowMs(), term);
      this.#wakeAt(this.#nowMs());
    };
    follow(log.leadership());
    return [
      log.onLeadership(follow),
      replica.onReplaced(() => {
        this.#decider.replaced();
        this.#invalidate();
      }),
      replica.onApplied(({ command, result }) => {
        if (command !== null && !definitionOf(command).updates.decider) return;
        if (result.isAccepted) this.#decider.committed(command);
        if (command?.type === "removeAgent" && result.isAccepted)
          this.#absences.lostAtMs.delete(command.agentId);
        this.#invalidate();
      }),
    ];
  }

  #reports(observer: string, reports: readonly ObservationReport[]): void {
    this.#decider.reports(observer, reports, this.#nowMs());
    this.#wakeAt(this.#nowMs());
  }

  #invalidate(): void {
    this.#checks.invalidate();
    this.#chores.invalidate();
    this.#wakeAt(this.#nowMs());
  }

  /** Runs at this time or earlier. What arrives in one turn of the event loop is decided together. */
  #wakeAt(atMs: number): void {
    if (this.#closing.signal.aborted || atMs >= this.#wakeAtMs) return;
    this.#cancelWake();
    this.#wakeAtMs = atMs;
    this.#cancelWake = this.#options.clock.after(Math.max(0, atMs - this.#nowMs()), () => {
      this.#wakeAtMs = Infinity;
      this.#run();
    });
  }

  #run(): void {
    if (this.#closing.signal.aborted) return;
    const { schedule } = this.#options;
    this.#checks.assign(this.#nowMs());
    this.#decider.heartbeat(this.#own, schedule.selfDoubt());
    const step = this.#decider.tick(this.#now());
    for (const wish of step.probes) this.#checks.probe(wish);
    if (step.voted.length > 0) this.#options.onVoted?.(step.voted);
    if (step.cut !== null) void this.#commit(step.cut);
    if (this.#options.log.leadership().isLeader) this.#chores.run();
    this.#wakeAt(step.nextTickAtMs);
  }

  async #commit(cut: readonly Transition[]): Promise<void> {
    const { replica, logger, clock, log } = this.#options;
    const startedMs = this.#nowMs();
    const { term } = log.leadership();
    try {
      const { result, position } = await replica.propose({ type: "cut", transitions: cut, term }, "leader");
      if (result.isAccepted) {
        const commitMs = Math.round(this.#nowMs() - startedMs);
        logger.info("cut.committed", { index: position.index, ...describeCut(cut), commitMs });
        return;
      }
      const { code, message } = result;
      logger.warn("cut.refused", { index: position.index, code, message, ...describeCut(cut) });
    } catch (thrown) {
      logger.warn("cut.failed", { message: messageOf(thrown), ...describeCut(cut) });
    }
    await clock.sleep(CUT_RETRY_MS, this.#closing.signal);
    this.#decider.rejected(cut);
    this.#wakeAt(this.#nowMs());
  }

  #evidence(node: NodeRef): readonly Evidence[] {
    return this.#decider.evidenceOf(node, this.#now());
  }

  #judgement(node: NodeRef): NodeJudgement | null {
    return this.#decider.judgement(node, this.#now());
  }

  /** The zone of the agent beside a node. */
  #zoneOf(node: NodeRef): string {
    const { replica, fleet } = this.#options;
    const agent = fleet.localAgentOf(node);
    return agent === null ? "" : (replica.state.agents.get(agent)?.zone ?? "");
  }

  #now(): DeciderTime {
    return { nowMs: this.#nowMs(), leaderNowMs: this.#options.clock.wallMs() };
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

/** A cut for the log: how many nodes change, and the first of them by name. */
function describeCut(cut: readonly Transition[]) {
  const nodes = cut.slice(0, NODES_NAMED).map(({ node, from, to, cause, role }) => ({
    ...node,
    from,
    to,
    cause,
    ...(role === undefined ? {} : { role }),
  }));
  const more = cut.length - nodes.length;
  return { transitions: cut.length, nodes, ...(more === 0 ? {} : { not_named: more }) };
}
