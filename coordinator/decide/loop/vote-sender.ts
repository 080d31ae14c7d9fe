import type { MessageInitShape } from "@bufbuild/protobuf";
import { untilAborted, withAnySignal } from "../../../common/async/any-signal.js";
import { Outbox } from "../../../common/async/outbox.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import type { FileTrouble } from "../../../common/config/files/file-trouble.js";
import { RepeatFilter } from "../../../common/logging/failure-log-throttle.js";
import { encodeFileTrouble } from "../../../common/wire/file-trouble.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import { toUint64 } from "../../../common/wire/values.js";
import type { LocalProxySchema, ReportRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { RunningMember } from "../../members/identity.js";
import type { MemberClients } from "../../members/member-clients.js";
import type { StateView } from "../../state/model.js";
import type { MemberVote } from "../context.js";
import type { SelfReport } from "../../members/health/tier-health.js";
import { encodeSelfReport, encodeVote } from "./vote-wire.js";
import type { NodeVote } from "./vote-wire.js";

type VoteSenderOptions = {
  readonly self: () => RunningMember;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly state: Pick<StateView, "clusterId" | "nodes">;
  readonly clients: Pick<MemberClients, "to">;
  readonly report: () => SelfReport;
  /** The problem with this coordinator's configuration file, if any. */
  readonly fileTrouble: () => FileTrouble | null;
  /** The Envoys that this coordinator configures, each as `BALANCER@PROXY`. */
  readonly envoys: () => readonly string[];
  readonly localProxies: () => readonly MessageInitShape<typeof LocalProxySchema>[];
  readonly ownVote: (node: NodeRef) => MemberVote | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Request = MessageInitShape<typeof ReportRequestSchema>;

/** A heartbeat renews all votes, which otherwise expire after 5 s. */
const HEARTBEAT_MS = 1_000;
const RETRY_MS = 500;
/** A vote takes a few hundred bytes. */
const VOTES_PER_MESSAGE = 500;

/**
 * Streams this coordinator's identity and votes to the leader: all votes at the start of a term, then the changes.
 * Heartbeats also report disk problems, because this stream works when the log cannot be written.
 */
export class VoteSender {
  readonly #options: VoteSenderOptions;
  readonly #closing = new AbortController();
  readonly #unsubscribe: () => void;
  #stream: VoteStream | null = null;
  #cancelRetry: () => void = () => undefined;
  readonly #failures = new RepeatFilter();

  constructor(options: VoteSenderOptions) {
    this.#options = options;
    this.#unsubscribe = options.log.onLeadership(() => this.#connectToLeader());
    this.#connectToLeader();
  }

  /** Call when the votes on these nodes have been recomputed. */
  onVoted(nodes: readonly NodeRef[]): void {
    for (const node of nodes) this.#stream?.offer(node);
  }

  close(): void {
    this.#closing.abort();
    this.#unsubscribe();
    this.#cancelRetry();
    this.#stream?.end(new ClusterduckError("STOPPING", "The coordinator is stopping"));
  }

  #connectToLeader(): void {
    const { leaderId, term, isLeader } = this.#options.log.leadership();
    const isSame = this.#stream?.leaderId === leaderId && this.#stream.term === term;
    if (this.#closing.signal.aborted || (isSame && !isLeader)) return;
    this.#cancelRetry();
    this.#stream?.end(new ClusterduckError("NOT_LEADER", "The leader has changed"));
    this.#stream = null;
    if (isLeader || leaderId === null) return;
    void this.#run(leaderId, term);
  }

  /** Runs one stream to the leader until it ends, then schedules a reconnect. Never rejects. */
  async #run(leaderId: string, term: number, replaced?: VoteStream): Promise<void> {
    const { clock, logger, clients } = this.#options;
    const stream = new VoteStream(this.#options, leaderId, term);
    this.#stream = stream;
    // The leader discards a member's votes when its stream ends, so a replaced stream stays open until the welcome.
    const endReplaced = (): void =>
      replaced?.end(new ClusterduckError("STOPPING", "The stream was replaced"));
    try {
      const leader = clients.to(leaderId);
      const responses = leader.report(stream.requests(), { signal: stream.signal });
      for await (const { message } of responses) {
        if (message.case !== "welcome") continue;
        endReplaced();
        this.#failures.reset();
        stream.onWelcome();
        // The leader may stop trusting the old certificate before the next heartbeat.
        void withAnySignal([leader.outdated, stream.signal], untilAborted).then(() =>
          stream.signal.aborted ? undefined : this.#run(leaderId, term, stream),
        );
      }
    } catch (thrown) {
      if (stream !== this.#stream) return;
      const message = messageOf(thrown);
      if (this.#failures.isNew(message))
        logger.warn("tier.report_failed", { leader: leaderId, term, message });
    } finally {
      endReplaced();
      stream.end(new ClusterduckError("STOPPING", "The stream has ended"));
    }
    if (stream !== this.#stream || this.#closing.signal.aborted) return;
    this.#stream = null;
    this.#cancelRetry = clock.after(RETRY_MS, () => this.#connectToLeader());
  }
}

/** The stream to the leader of one term. */
class VoteStream {
  readonly leaderId: string;
  readonly term: number;
  readonly #options: VoteSenderOptions;
  readonly #controller = new AbortController();
  readonly #sentVotes = new VoteDeduplicator();
  readonly #waiting = new Map<NodeKey, NodeVote>();
  /** Paused until the leader accepts the stream. Heartbeats are added first, so they take priority over votes. */
  readonly #outbox = new Outbox<Request>({ isPaused: true });
  readonly #sendHeartbeat = this.#outbox.addFlag(() => this.#nextHeartbeat());
  readonly #sendVotes = this.#outbox.addLane(() => this.#takeVotes());
  #sequence = 0;
  #cancelTimer: () => void = () => undefined;

  constructor(options: VoteSenderOptions, leaderId: string, term: number) {
    this.#options = options;
    this.leaderId = leaderId;
    this.term = term;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  requests(): AsyncGenerator<Request> {
    const { self, state } = this.#options;
    return this.#outbox.messages(this.signal, () => {
      const value = { clusterId: state.clusterId, term: toUint64(this.term), member: self() };
      return { message: { case: "opening", value } };
    });
  }

  onWelcome(): void {
    this.#outbox.isPaused = false;
    for (const node of this.#options.state.nodes.values()) this.offer(node);
    this.#sendHeartbeat();
    this.#cancelTimer = repeatEvery(this.#options.clock, HEARTBEAT_MS, () => {
      this.#sentVotes.forget((key) => !this.#options.state.nodes.has(key));
      this.#sendHeartbeat();
    });
  }

  /** Sends this coordinator's vote on a node, unless the leader already has it. */
  offer({ cluster, addr }: NodeRef): void {
    const node = { cluster, addr };
    const vote = this.#outbox.isPaused ? null : this.#options.ownVote(node);
    if (vote === null || !this.#sentVotes.claimSend({ node, vote }, this.#options.clock.monotonicMs()))
      return;
    this.#waiting.set(nodeKey(node), { node, vote });
    this.#sendVotes();
  }

  end(error: ClusterduckError): void {
    this.#cancelTimer();
    if (!this.signal.aborted) this.#controller.abort(error);
  }

  #nextHeartbeat(): Request {
    this.#sequence++;
    const value = {
      sequence: toUint64(this.#sequence),
      ...encodeSelfReport(this.#options.report()),
      ...encodeFileTrouble(this.#options.fileTrouble(), this.#options.clock.monotonicMs()),
      envoys: { names: [...this.#options.envoys()] },
      localProxies: [...this.#options.localProxies()],
    };
    return { message: { case: "heartbeat", value } };
  }

  #takeVotes(): Request | null {
    const votes: NodeVote[] = [];
    for (const [key, vote] of this.#waiting) {
      if (votes.length === VOTES_PER_MESSAGE) break;
      this.#waiting.delete(key);
      votes.push(vote);
    }
    if (votes.length === 0) return null;
    return { message: { case: "votes", value: { votes: votes.map(encodeVote) } } };
  }
}

/** Unchanged votes are sent again this often, so that the evidence in a decision is recent. */
const REPEAT_MS = 1_500;
/** How often an unchanged healthy vote is sent again. */
const REPEAT_HEALTHY_MS = 30_000;

type SentVote = { readonly digest: string; readonly atMs: number };

/** Suppresses unchanged votes, which heartbeats keep valid. */
export class VoteDeduplicator {
  readonly #sent = new Map<NodeKey, SentVote>();

  /** Returns whether a vote has changed or is due again, and if so records it as sent. */
  claimSend({ node, vote }: NodeVote, nowMs: number): boolean {
    const key = nodeKey(node);
    const digest = digestOf(vote);
    const before = this.#sent.get(key);
    const repeatMs = vote.verdict === "healthy" ? REPEAT_HEALTHY_MS : REPEAT_MS;
    if (before?.digest === digest && nowMs - before.atMs < repeatMs) return false;
    this.#sent.set(key, { digest, atMs: nowMs });
    return true;
  }

  forget(isRemoved: (key: NodeKey) => boolean): void {
    for (const key of this.#sent.keys()) if (isRemoved(key)) this.#sent.delete(key);
  }
}

/** Covers the fields that affect the tally or its explanation, but not the streak length of a healthy node. */
function digestOf(vote: MemberVote): string {
  const { epoch, policyRevision, verdict, isInformed, isConclusive, cause, ballot } = vote;
  const counted = [epoch, policyRevision, verdict, isInformed, isConclusive, vote.reportedRole];
  if (verdict === "healthy") return JSON.stringify(counted);
  const evidence = ballot.evidence.map(({ observer, check, outcome, isAbstaining }) => [
    observer,
    check,
    outcome,
    isAbstaining,
  ]);
  return JSON.stringify([...counted, cause, ballot.rule, evidence]);
}
