/**
 * Owns the decider: feeds it what agents and this coordinator's own probes saw, commits its cuts while this
 * coordinator leads, and keeps the own schedule pointed at the nodes that nobody else looks at.
 */
import type { Schedule } from "../../../checks/schedule.js";
import type { Clock } from "../../../common/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logger.js";
import type { Ballot, BallotEvidence, Transition } from "../../../common/model/cut.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Facts, ObservationReport } from "../../../common/model/observation.js";
import { arrivalMs, restMs } from "../../observe/fleet.js";
import type { Fleet } from "../../observe/fleet.js";
import { chooseObservers } from "../../observe/observers.js";
import { Decider } from "../decider.js";
import type { NodeJudgement, ProbeWish } from "../decider.js";
import type { Evidence } from "../evidence.js";
import { certificatesOf } from "../certificates.js";
import type { NodeCertificates } from "../certificates.js";
import { ballotEvidence, explain, factsOf, warningsOf } from "../explain.js";
import type { Explanation } from "../explain.js";
import { agentChores, nodeChores } from "../housekeeping.js";
import type { Chore } from "../housekeeping.js";
import { isOwnDuty } from "../node-judge.js";
import { poolChores } from "../pools/plan.js";
import { scheduledNode } from "../probe-planner.js";
import type { Verdict } from "../verdict.js";
import { ownObserver } from "../world.js";
import type { MemberVote, Now } from "../world.js";
import type { Leadership, ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../log/replica/replica.js";
import { definitionOf } from "../../state/commands.js";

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
  explain(node: NodeRef): Explanation | null;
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

/** A command that failed or was refused is not tried again before. Milliseconds. */
const RETRY_MS = 2_000;
/** What is still wanted after a cut failed is proposed again after this time. Milliseconds. */
const CUT_RETRY_MS = 250;
/** Somebody has changed a service, and its checks are to see it soon. Milliseconds. */
const LOOK_MS = 500;
/** Of the nodes of one cut, in the log: a line that names hundreds is read by nobody. */
const NODES_NAMED = 20;
/** Where all hosts start again, the servers that their agents kept are not replaced by empty ones before. Milliseconds. */
const FIRST_MEETING_MS = 60_000;
/** Overlays and purges are looked for this often. Milliseconds. */
const NODE_CHORES_MS = 1_000;
/** While nothing is committed and no agent comes or goes, or all come at once, chores rest so many times as long. */
const CALM_RESTS = 4;

export function startDecisionLoop(options: DecisionLoopOptions): DecisionLoop {
  return new RunningLoop(options);
}

class RunningLoop implements DecisionLoop {
  readonly #options: DecisionLoopOptions;
  readonly #own: string;
  readonly #decider: Decider;
  readonly #startedAtMs: number;
  /** When agents were lost, monotonic. One that was never here is away since the start. */
  readonly #lostAtMs = new Map<string, number>();
  /** Chores on their way, or waiting until they may be tried again. */
  readonly #choresNotBeforeMs = new Map<string, number>();
  readonly #unsubscribe: readonly (() => void)[];
  #isAssignmentDue = true;
  #assignAtMs = Number.NEGATIVE_INFINITY;
  /** Since the chores were last done, more has happened than that time passed. */
  #hasNews = true;
  #choresDoneMs = Number.NEGATIVE_INFINITY;
  #nodeChoresAtMs = Number.NEGATIVE_INFINITY;
  #wakeAtMs = Infinity;
  #cancelWake: () => void = () => undefined;
  readonly #closing = new AbortController();

  constructor(options: DecisionLoopOptions) {
    const { coordinatorId, replica, fleet, log, clock } = options;
    this.#options = options;
    this.#own = ownObserver(coordinatorId);
    this.#startedAtMs = clock.monotonicMs();
    this.#decider = new Decider(
      {
        coordinatorId,
        state: replica.state,
        members: () => log.members(),
        agentBeside: (node) => fleet.agentBeside(node),
        zoneOf: (node) => this.#zoneOf(node),
        mayProbe: (node) => fleet.canReach(node),
      },
      this.#startedAtMs,
    );
    this.#unsubscribe = [fleet.listen(this.#fleetListener()), ...this.#listenToLog()];
    for (const session of fleet.sessions()) {
      if (session.isConnected) this.#decider.observerFound(session.id, session.bootId, this.#startedAtMs);
      this.#decider.heartbeat(session.id, session.selfDoubt);
    }
    this.#wakeAt(this.#startedAtMs);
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

  explain(node: NodeRef): Explanation | null {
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
    const { replica, schedule, fleet } = this.#options;
    for (const node of nodes) {
      const record = replica.state.nodes.get(nodeKey(node));
      const cluster = replica.state.config.value.clusters[node.cluster];
      if (record === undefined || cluster === undefined) continue;
      const scheduled = scheduledNode(record, cluster);
      const agent = fleet.agentBeside(record);
      if (agent !== null) fleet.probe(agent, scheduled, LOOK_MS);
      if (fleet.canReach(record)) schedule.probe(scheduled, LOOK_MS);
    }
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
        this.#lostAtMs.delete(session.id);
        this.#decider.observerFound(session.id, session.bootId, this.#nowMs());
        this.#decider.heartbeat(session.id, session.selfDoubt);
        this.#reassign();
      },
      onLost: (session) => {
        this.#lostAtMs.set(session.id, this.#nowMs());
        this.#decider.observerLost(session.id, this.#nowMs());
        this.#reassign();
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
        this.#reassign();
      }),
      replica.onApplied(({ command, result }) => {
        if (command !== null && !definitionOf(command).updates.decider) return;
        if (result.isAccepted) this.#decider.committed(command);
        if (command?.type === "removeAgent" && result.isAccepted) this.#lostAtMs.delete(command.agentId);
        this.#reassign();
      }),
    ];
  }

  #reports(observer: string, reports: readonly ObservationReport[]): void {
    this.#decider.reports(observer, reports, this.#nowMs());
    this.#wakeAt(this.#nowMs());
  }

  #reassign(): void {
    this.#isAssignmentDue = this.#hasNews = true;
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
    if (this.#isAssignmentDue) this.#assign();
    this.#decider.heartbeat(this.#own, schedule.selfDoubt());
    const step = this.#decider.tick(this.#now());
    for (const wish of step.probes) this.#probe(wish);
    if (step.voted.length > 0) this.#options.onVoted?.(step.voted);
    if (step.cut !== null) void this.#commit(step.cut);
    if (this.#options.log.leadership().isLeader) this.#doChores();
    this.#wakeAt(step.nextTickAtMs);
  }

  /** Looks for itself, and asks agents that stand elsewhere to look too. */
  #probe({ node, durationMs }: ProbeWish): void {
    const { schedule, fleet } = this.#options;
    if (fleet.canReach(node.node)) schedule.probe(node, durationMs);
    for (const agent of chooseObservers(node.node, fleet.observersElsewhere(node.node)))
      fleet.probe(agent, node, durationMs);
  }

  #assign(): void {
    const nowMs = this.#nowMs();
    if (nowMs < this.#assignAtMs) return this.#wakeAt(this.#assignAtMs);
    const { replica, schedule, fleet } = this.#options;
    const { nodes, agents, config } = replica.state;
    this.#assignAtMs = nowMs + restMs(nodes.size + agents.size);
    const areArriving = nowMs < this.#arrivedAtMs();
    this.#isAssignmentDue = areArriving;
    const connected = this.#connectedAgents();
    const isThere = (id: string): boolean =>
      connected.has(id) || (areArriving && agents.get(id)?.state === "connected" && !this.#lostAtMs.has(id));
    const mine = [...nodes.values()].flatMap((record) => {
      const cluster = config.value.clusters[record.cluster];
      if (cluster === undefined || cluster.checks.length === 0) return [];
      const agent = fleet.agentBeside(record);
      if (!isOwnDuty(record, agent !== null && isThere(agent)) || !fleet.canReach(record)) return [];
      const zone = this.#zoneOf(record);
      // A zone that is lost as a whole is not this observer's own fault.
      return [{ ...scheduledNode(record, cluster), ...(zone === "" ? {} : { zone }) }];
    });
    schedule.assign(mine);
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

  #doChores(): void {
    const { replica, fleet } = this.#options;
    const { nowMs, leaderNowMs } = this.#now();
    const isPressing = this.#hasNews && nowMs >= this.#arrivedAtMs();
    const dueMs = this.#choresDoneMs + restMs(replica.state.agents.size) * (isPressing ? 1 : CALM_RESTS);
    if (nowMs < dueMs) return this.#wakeAt(dueMs);
    this.#choresDoneMs = nowMs;
    this.#hasNews = false;
    const awaySinceMs = (agentId: string): number => this.#lostAtMs.get(agentId) ?? this.#arrivedAtMs();
    const sessions = fleet.sessions();
    const chores = [
      ...agentChores(replica.state, sessions, awaySinceMs, nowMs),
      ...poolChores({
        ...{ state: replica.state, agents: sessions, nowMs: leaderNowMs },
        awayMs: (agentId) => nowMs - (this.#lostAtMs.get(agentId) ?? this.#startedAtMs + FIRST_MEETING_MS),
      }),
    ];
    if (nowMs >= this.#nodeChoresAtMs) {
      this.#nodeChoresAtMs = nowMs + NODE_CHORES_MS;
      chores.push(...nodeChores(replica.state, leaderNowMs));
    }
    for (const [key, atMs] of this.#choresNotBeforeMs) if (atMs <= nowMs) this.#choresNotBeforeMs.delete(key);
    for (const chore of chores) if (!this.#choresNotBeforeMs.has(chore.key)) void this.#doChore(chore);
  }

  async #doChore({ key, command }: Chore): Promise<void> {
    const { replica, logger } = this.#options;
    this.#choresNotBeforeMs.set(key, Infinity);
    let problem = "";
    try {
      const { result } = await replica.propose(command, "leader");
      if (!result.isAccepted) problem = result.message;
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    if (problem === "") {
      this.#choresNotBeforeMs.delete(key);
      // The next one may have waited for it.
      this.#wakeAt(this.#nowMs());
      return;
    }
    logger.warn("chore.failed", { chore: key, command: command.type, message: problem });
    this.#choresNotBeforeMs.set(key, this.#nowMs() + RETRY_MS);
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
    const agent = fleet.agentBeside(node);
    return agent === null ? "" : (replica.state.agents.get(agent)?.zone ?? "");
  }

  /** By when all agents can have found this coordinator after its start. */
  #arrivedAtMs(): number {
    return this.#startedAtMs + arrivalMs(this.#options.replica.state.agents.size);
  }

  #connectedAgents(): ReadonlySet<string> {
    const sessions = this.#options.fleet.sessions().filter((session) => session.isConnected);
    return new Set(sessions.map((session) => session.id));
  }

  #now(): Now {
    const nowMs = this.#nowMs();
    return { nowMs, leaderNowMs: this.#options.clock.wallMs() };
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
