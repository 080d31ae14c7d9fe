import { formatDuration } from "../../../common/text/duration.js";
import type { ClusterduckError } from "../../../common/errors.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { RaftCore } from "../raft/core.js";
import { entryBytes } from "../raft/entry.js";
import type { Position } from "../raft/entry.js";
import type { MessageOf, RequestId } from "../raft/message.js";
import type { ForwardResult } from "../raft/ready.js";
import { noLeaderError, outcomeUnknownError, overloadedError } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";

const ACTION = "Cannot commit the change";
const NO_RESPONSE = "the leader did not respond";
/** The most that is submitted to the Raft core in one batch: a good size for one disk write. */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;

type Proposal = {
  /** Counts the calls of `add`, so that retries keep the original order. */
  readonly order: number;
  readonly payload: Uint8Array;
  readonly createdAtMs: number;
  readonly resolve: (position: LogPosition) => void;
  readonly reject: (error: ClusterduckError) => void;
};

/** A proposal that was appended. It is settled when `index` commits, with this entry or with another one. */
type AppendedProposal = {
  readonly position: Position;
  readonly proposal: Proposal;
  /** The request, until the leader responds to it. `position` is meanwhile the earliest that the entry can have. */
  readonly unconfirmed?: RequestId;
};

export type ProposalLimits = {
  /** New proposals are rejected when the unsettled ones would exceed this size. */
  readonly maxPendingBytes: number;
  /** How long a proposal may stay unsettled before it is rejected. */
  readonly timeoutMs: number;
};

/**
 * Tracks this member's unsettled proposals. A proposal is retried, in its original order, only if it certainly had
 * no effect: it was refused, or another entry was committed at its index. If the outcome is unknown, the caller gets an
 * error and decides.
 */
export class ProposalQueue {
  /** Identifies this process in forwarded requests. It changes at every restart. */
  readonly #clientId: string;
  readonly #limits: ProposalLimits;
  #queue: Proposal[] = [];
  /** Sorted by index. */
  #appended: AppendedProposal[] = [];
  readonly #forwarded = new Map<number, AppendedProposal>();
  #forwardSequence = 0;
  #nextOrder = 0;
  #pendingBytes = 0;
  /** Set when the leader refuses a proposal, as during a transfer. Cleared by the next tick or an election. */
  #isPaused = false;

  constructor(clientId: string, limits: ProposalLimits) {
    this.#clientId = clientId;
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0 && this.#appended.length === 0 && this.#forwarded.size === 0;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  add(payload: Uint8Array, nowMs: number): Promise<LogPosition> {
    const bytes = entryBytes({ payload });
    if (this.#pendingBytes > 0 && this.#pendingBytes + bytes > this.#limits.maxPendingBytes) {
      return Promise.reject(overloadedError(ACTION, `${formatBytes(this.#pendingBytes)} of changes`));
    }
    this.#pendingBytes += bytes;
    return new Promise((resolve, reject) => {
      this.#queue.push({ order: this.#nextOrder++, payload, createdAtMs: nowMs, resolve, reject });
    });
  }

  /** Appends the queued proposals on the leader, or forwards them to the leader on a follower. */
  submit(core: RaftCore): void {
    if (!this.hasQueued || this.#isPaused || core.leaderId === null) return;
    this.#queue.sort((left, right) => left.order - right.order);
    if (core.role === "leader") this.#propose(core);
    else this.#forward(core);
  }

  onForwarded({ request, outcome }: ForwardResult, currentTerm: number): void {
    const forwarded = this.#forwarded.get(request.sequence);
    if (forwarded === undefined) return;
    const { proposal } = forwarded;
    this.#forwarded.delete(request.sequence);
    switch (outcome.kind) {
      case "appended":
        this.#insert({ position: outcome.position, proposal });
        return;
      case "refused":
        this.#queue.push(proposal);
        this.#isPaused = true;
        return;
      case "unknown":
        // A leader appends a proposal only in the term that it was sent in, so the next term's log may rule that out.
        if (currentTerm > forwarded.position.term) this.#insert(forwarded);
        else this.#reject(proposal, outcomeUnknownError(ACTION, NO_RESPONSE));
    }
  }

  /** Takes a former leader's reply, which the core drops. It still says whether that leader appended the proposal. */
  onLateReply({ request, outcome }: MessageOf<"proposeReply">): void {
    if (request.client !== this.#clientId) return;
    const at = this.#appended.findIndex(({ unconfirmed }) => unconfirmed?.sequence === request.sequence);
    const forwarded = at === -1 ? this.#forwarded.get(request.sequence) : this.#appended.splice(at, 1)[0];
    if (forwarded === undefined) return;
    this.#forwarded.delete(request.sequence);
    if (outcome.kind === "refused") this.#queue.push(forwarded.proposal);
    else this.#insert({ position: outcome.position, proposal: forwarded.proposal });
  }

  /** Resolves, retries or rejects the proposals whose index is committed. Returns whether any must be retried. */
  settle(core: RaftCore): boolean {
    const queuedBefore = this.#queue.length;
    const { commitIndex } = core;
    const firstUncommitted = this.#appended.findIndex(({ position }) => position.index > commitIndex);
    const settled = this.#appended.splice(
      0,
      firstUncommitted === -1 ? this.#appended.length : firstUncommitted,
    );
    for (const { position, proposal, unconfirmed } of settled) {
      const term = core.termAt(position.index);
      if (unconfirmed !== undefined && (term ?? 0) <= position.term) {
        this.#reject(proposal, outcomeUnknownError(ACTION, NO_RESPONSE));
      } else if (term === position.term) {
        this.#pendingBytes -= entryBytes(proposal);
        proposal.resolve({ index: position.index, term });
      } else if (term !== null) {
        this.#queue.push(proposal);
      } else {
        this.#reject(proposal, outcomeUnknownError(ACTION, "its log entry was replaced by a snapshot"));
      }
    }
    return this.#queue.length > queuedBefore;
  }

  resume(): void {
    this.#isPaused = false;
  }

  tick(nowMs: number): void {
    this.resume();
    const { timeoutMs } = this.#limits;
    const isExpired = ({ createdAtMs }: Proposal): boolean => nowMs - createdAtMs >= timeoutMs;
    if (this.#queue.some(isExpired)) {
      const expired = this.#queue.filter(isExpired);
      this.#queue = this.#queue.filter((proposal) => !isExpired(proposal));
      for (const proposal of expired) this.#reject(proposal, noLeaderError(ACTION, timeoutMs));
    }
    if (this.#appended.some(({ proposal }) => isExpired(proposal))) {
      const expired = this.#appended.filter(({ proposal }) => isExpired(proposal));
      this.#appended = this.#appended.filter(({ proposal }) => !isExpired(proposal));
      const reason = `a quorum of coordinators did not store it within ${formatDuration(timeoutMs)}`;
      for (const { proposal } of expired) this.#reject(proposal, outcomeUnknownError(ACTION, reason));
    }
  }

  /** Rejects the proposals that are still queued. They certainly had no effect. */
  rejectQueued(error: ClusterduckError): void {
    for (const proposal of this.#queue.splice(0)) this.#reject(proposal, error);
  }

  /** Rejects the proposals that were appended or forwarded. Their outcome is unknown. */
  rejectSubmitted(error: ClusterduckError): void {
    for (const { proposal } of this.#appended.splice(0)) this.#reject(proposal, error);
    for (const { proposal } of this.#forwarded.values()) this.#reject(proposal, error);
    this.#forwarded.clear();
  }

  #propose(core: RaftCore): void {
    while (this.#queue.length > 0) {
      const batch = this.#queue.slice(0, this.#batchSize());
      const result = core.propose(batch.map(({ payload }) => payload));
      if (!result.isAccepted) {
        // The proposals stay queued, in order, until a leader accepts proposals again.
        this.#isPaused = true;
        return;
      }
      this.#queue.splice(0, batch.length);
      const { index, term } = result.first;
      for (const [at, proposal] of batch.entries()) {
        this.#insert({ position: { index: index + at, term }, proposal });
      }
    }
  }

  #forward(core: RaftCore): void {
    const position = { index: core.commitIndex + 1, term: core.term };
    for (const proposal of this.#queue.splice(0)) {
      const request = { client: this.#clientId, sequence: ++this.#forwardSequence };
      this.#forwarded.set(request.sequence, { position, proposal, unconfirmed: request });
      core.forward(request, proposal.payload);
    }
  }

  #batchSize(): number {
    let bytes = 0;
    const end = this.#queue.findIndex((proposal, at) => {
      bytes += entryBytes(proposal);
      return at > 0 && bytes > MAX_BATCH_BYTES;
    });
    return end === -1 ? this.#queue.length : end;
  }

  #insert(appended: AppendedProposal): void {
    const { index } = appended.position;
    let at = this.#appended.length;
    while (at > 0 && (this.#appended[at - 1]?.position.index ?? 0) > index) at--;
    this.#appended.splice(at, 0, appended);
  }

  #reject(proposal: Proposal, error: ClusterduckError): void {
    this.#pendingBytes -= entryBytes(proposal);
    proposal.reject(error);
  }
}
