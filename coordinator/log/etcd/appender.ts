import { randomBytes } from "node:crypto";
import { ClusterduckError } from "../../../common/errors.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import type { StoredEntry } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import { noLeaderError, outcomeUnknownError, overloadedError } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";
import type { RequestLimits } from "./connection.js";
import type { EtcdContext } from "./context.js";
import { describeFailure, isEtcdError, isRejected } from "./errors.js";
import { encodeEntry } from "./known-entries.js";
import type { KnownEntries } from "./known-entries.js";
import { isAbsent, isThere, isUnchanged, put } from "./operations.js";
import { writeParts } from "./parts.js";
import type { Place } from "./parts.js";

type AppenderOptions = EtcdContext & {
  readonly entries: KnownEntries;
  /** Who leads, as far as is known; null: nobody. */
  readonly leader: () => { readonly term: number; readonly revision: bigint } | null;
  /** Looks what has become of the log and of the leader. */
  readonly look: () => Promise<void>;
  /** An attempt has failed; the next one follows when this resolves. */
  readonly onFailed: (thrown: unknown) => Promise<void>;
  /** Why this coordinator cannot renew or get a lease; null if it can. */
  readonly sessionFailure: () => unknown;
};

type Proposal = {
  /**
   * Its sequence numbers, by the request size limit under which it was written. The number names the place of a large
   * payload, and parts of different sizes must not share a place.
   */
  readonly sequences: Map<number, bigint>;
  readonly payload: Uint8Array;
  readonly cancelDeadline: () => void;
  /** It may stand in the log: nobody has said that it does not. */
  isSent: boolean;
  readonly resolve: (position: LogPosition) => void;
  readonly reject: (error: ClusterduckError) => void;
};

const ACTION = "Cannot commit the change";
const MAX_PENDING_BYTES = 64 * 1024 * 1024;
/** A payload above this share of the request size limit is stored in parts, beside the log. */
const INLINE_SHARE = 1 / 4;
const RETRY_MS = 50;
/** The pause after "too many requests", so that etcd can catch up. */
const OVERLOAD_RETRY_MS = 500;

/**
 * Appends what is proposed here, by transactions that hold only under the leader that is known, and only right after
 * the entry that is known as the last. So it does no harm to repeat one whose answer was lost: what counts is whether
 * the proposal is seen in the log.
 */
export class Appender {
  readonly #options: AppenderOptions;
  /** Names this start of this coordinator. */
  readonly #writer = randomBytes(8);
  readonly #wakeup = new Wakeup();
  #queue: Proposal[] = [];
  #sequence = 0n;
  #pendingBytes = 0;
  /** Why the last attempt failed; null if it did not. */
  #failure: unknown = null;

  constructor(options: AppenderOptions) {
    this.#options = options;
  }

  add(payload: Uint8Array): Promise<LogPosition> {
    const bytes = payload.length;
    if (this.#pendingBytes > 0 && this.#pendingBytes + bytes > MAX_PENDING_BYTES)
      return Promise.reject(overloadedError(ACTION, `${formatBytes(this.#pendingBytes)} of changes`));
    this.#pendingBytes += bytes;
    return new Promise((resolve, reject) => {
      const { clock, timeoutMs } = this.#options;
      const cancelDeadline = clock.deadline(timeoutMs, () => this.#expire(proposal));
      const proposal: Proposal = {
        sequences: new Map(),
        payload,
        cancelDeadline,
        isSent: false,
        resolve,
        reject,
      };
      this.#queue.push(proposal);
      this.wake();
    });
  }

  /** An entry is in the log. */
  onTaken(position: LogPosition, { writer, sequence }: StoredEntry): void {
    if (this.#queue.length === 0 || Buffer.compare(writer, this.#writer) !== 0) return;
    this.#remove(({ sequences }) => [...sequences.values()].includes(sequence))[0]?.resolve(position);
  }

  /** A snapshot has taken the place of entries that were not seen. */
  onSkipped(): void {
    for (const { reject } of this.#remove(({ isSent }) => isSent))
      reject(outcomeUnknownError(ACTION, "its log entry was replaced by a snapshot"));
  }

  /** A leader may be known by now. */
  wake(): void {
    this.#wakeup.wake();
  }

  #expire(expired: Proposal): void {
    for (const { isSent, reject } of this.#remove((proposal) => proposal === expired))
      reject(this.#expiryError(isSent));
  }

  #expiryError(isSent: boolean): ClusterduckError {
    const { sessionFailure, timeoutMs } = this.#options;
    const cause = sessionFailure() ?? this.#failure;
    if (cause === null)
      return isSent
        ? outcomeUnknownError(ACTION, "etcd did not confirm it")
        : noLeaderError(ACTION, timeoutMs);
    const { message, hint } = describeFailure(cause);
    // NOT_LEADER is how `propose` reports that nothing was written.
    if (!isSent) return new ClusterduckError("NOT_LEADER", `${ACTION}: etcd ${message}`, { cause, hint });
    const unknown = outcomeUnknownError(ACTION, `etcd ${message}`);
    return new ClusterduckError(unknown.code, unknown.message, { cause, hint: `${hint}. ${unknown.hint}` });
  }

  rejectAll(ofUnsent: ClusterduckError, ofSent: ClusterduckError): void {
    for (const { isSent, reject } of this.#remove(() => true)) reject(isSent ? ofSent : ofUnsent);
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      while (this.#queue.length > 0 && !signal.aborted && this.#options.leader() !== null) {
        try {
          await this.#options.client.withinLimits((limits) => this.#append(limits));
          this.#failure = null;
        } catch (thrown) {
          this.#failure = thrown;
          await this.#options.onFailed(thrown);
          const pauseMs = isEtcdError(thrown, "overloaded") ? OVERLOAD_RETRY_MS : RETRY_MS;
          await this.#options.clock.sleep(pauseMs, signal);
        }
      }
      if (this.#queue.length === 0) this.#failure = null;
    }
  }

  async #append(limits: RequestLimits): Promise<void> {
    const { client, keys, memberId, entries, leader, look } = this.#options;
    const led = leader();
    const { last, revision } = entries;
    const batch = this.#batch(limits);
    if (led === null || revision === 0n) return look();
    const stored = [];
    for (const [at, proposal] of batch.entries())
      stored.push(await this.#store(proposal, { index: last.index + 1 + at, term: led.term }, limits));
    const puts = stored.map((value, at) => ({ key: keys.entry(last.index + 1 + at), value }));
    const unsent = batch.filter(({ isSent }) => !isSent);
    for (const proposal of unsent) proposal.isSent = true;
    const { succeeded, header } = await client
      .transact({
        compare: [
          isUnchanged(keys.leader, led.revision),
          isUnchanged(keys.entry(last.index), revision),
          isAbsent(keys.entry(last.index + 1)),
          isThere(keys.member(memberId)),
        ],
        success: puts.map(({ key, value }) => put(key, value)),
      })
      .catch((thrown: unknown) => {
        if (isRejected(thrown)) for (const proposal of unsent) proposal.isSent = false;
        throw thrown;
      });
    if (succeeded) {
      const modRevision = header?.revision ?? 0n;
      entries.take(puts.map((each) => ({ ...each, modRevision })));
      return;
    }
    // Somebody else was quicker, or leads; an earlier attempt of ours may have been, too. None of them can succeed now.
    await look();
    for (const proposal of batch) proposal.isSent = false;
  }

  /** The oldest proposals that fit into one transaction. A large one is only ever the first. */
  #batch(limits: RequestLimits): readonly Proposal[] {
    let bytes = 0;
    const end = this.#queue.findIndex(({ payload }, at) => {
      bytes += payload.length;
      return at > 0 && (at >= limits.operations || bytes > limits.bytes || !isInline(payload, limits));
    });
    return this.#queue.slice(0, end === -1 ? this.#queue.length : end);
  }

  async #store(
    { payload, sequences }: Proposal,
    { index, term }: LogPosition,
    limits: RequestLimits,
  ): Promise<Uint8Array> {
    const { client, keys } = this.#options;
    const sequence = sequences.get(limits.bytes) ?? ++this.#sequence;
    sequences.set(limits.bytes, sequence);
    const entry = { term: BigInt(term), writer: this.#writer, sequence, payload, parts: 0 };
    if (isInline(payload, limits)) return encodeEntry(entry);
    const parts = await writeParts(client, keys, largeEntry(index, entry), {
      value: payload,
      partBytes: limits.bytes,
    });
    return encodeEntry({ ...entry, payload: new Uint8Array(), parts });
  }

  #remove(isMeant: (proposal: Proposal) => boolean): readonly Proposal[] {
    const removed = this.#queue.filter(isMeant);
    if (removed.length === 0) return removed;
    this.#queue = this.#queue.filter((proposal) => !isMeant(proposal));
    for (const { payload, cancelDeadline } of removed) {
      cancelDeadline();
      this.#pendingBytes -= payload.length;
    }
    return removed;
  }
}

function isInline(payload: Uint8Array, limits: RequestLimits): boolean {
  return payload.length <= limits.bytes * INLINE_SHARE;
}

/** Where the payload of a large entry lies: coordinators may write theirs for the same index at the same time. */
export function largeEntry(
  index: number,
  { writer, sequence }: Pick<StoredEntry, "writer" | "sequence">,
): Place {
  return ["entries", index, `${Buffer.from(writer).toString("hex")}-${sequence}`];
}
