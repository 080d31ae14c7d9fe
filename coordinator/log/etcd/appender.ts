import { randomBytes } from "node:crypto";
import { ClusterduckError } from "../../../common/errors.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import type { StoredEntry } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import { noLeaderError, outcomeUnknownError, overloadedError } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";
import type { RequestLimits } from "./client/connection.js";
import type { EtcdContext } from "./context.js";
import { describeEtcdFailure, isEtcdError, hadNoEffect } from "./client/errors.js";
import { encodeEntry } from "./entry-cache.js";
import type { EntryCache } from "./entry-cache.js";
import { isAbsent, isPresent, isUnchanged, put } from "./client/operations.js";
import { writeParts } from "./parts.js";
import type { PartsLocation } from "./parts.js";

type AppenderOptions = EtcdContext & {
  readonly entries: EntryCache;
  /** The current leader, or null if none is known. */
  readonly leader: () => { readonly term: number; readonly revision: bigint } | null;
  /** Reads the latest entries and the leader key from etcd. */
  readonly catchUp: () => Promise<void>;
  /** Called after a failed attempt. The retry waits for it. */
  readonly onFailed: (thrown: unknown) => Promise<void>;
  /** Why this coordinator cannot renew or get its etcd lease; null if it can. */
  readonly sessionFailure: () => unknown;
};

type Proposal = {
  /**
   * Maps each request size limit under which the proposal was written to the sequence number it used. The keys of a
   * large payload's parts include that number, and parts of different sizes must not share keys.
   */
  readonly sequences: Map<number, bigint>;
  readonly payload: Uint8Array;
  readonly cancelDeadline: () => void;
  /** Whether it may be in the log: it was sent, and is not known to have failed. */
  isSent: boolean;
  readonly resolve: (position: LogPosition) => void;
  readonly reject: (error: ClusterduckError) => void;
};

const ACTION = "Cannot commit the change";
const MAX_PENDING_BYTES = 64 * 1024 * 1024;
/** A payload above this share of the request size limit is stored in parts, under separate keys. */
const INLINE_SHARE = 1 / 4;
const RETRY_MS = 50;
/** The pause after "too many requests", so that etcd can catch up. */
const OVERLOAD_RETRY_MS = 500;

/**
 * Appends this coordinator's proposals to the log in etcd. Each transaction requires that the leader key and the last
 * entry are unchanged, so a retry after a lost response cannot append a duplicate. A proposal resolves when its entry
 * is seen in the log.
 */
export class Appender {
  readonly #options: AppenderOptions;
  /** Identifies this process in the entries that it writes. */
  readonly #writerId = randomBytes(8);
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

  /** Resolves the proposal that wrote this entry, if it is one of ours. */
  onEntry(position: LogPosition, { writer, sequence }: StoredEntry): void {
    if (this.#queue.length === 0 || Buffer.compare(writer, this.#writerId) !== 0) return;
    this.#remove(({ sequences }) => [...sequences.values()].includes(sequence))[0]?.resolve(position);
  }

  /** Called when a snapshot has replaced entries that this coordinator never read. */
  onSkipped(): void {
    for (const { reject } of this.#remove(({ isSent }) => isSent))
      reject(outcomeUnknownError(ACTION, "its log entry was replaced by a snapshot"));
  }

  /** Call it when a leader may have been elected. */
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
    const { message, hint } = describeEtcdFailure(cause);
    // NOT_LEADER is how `propose` reports that nothing was written.
    if (!isSent) return new ClusterduckError("NOT_LEADER", `${ACTION}: etcd ${message}`, { cause, hint });
    const unknown = outcomeUnknownError(ACTION, `etcd ${message}`);
    return new ClusterduckError(unknown.code, unknown.message, { cause, hint: `${hint}. ${unknown.hint}` });
  }

  rejectAll(unsentError: ClusterduckError, sentError: ClusterduckError): void {
    for (const { isSent, reject } of this.#remove(() => true)) reject(isSent ? sentError : unsentError);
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
    const { client, keys, memberId, entries, leader, catchUp } = this.#options;
    const currentLeader = leader();
    const { last, revision } = entries;
    const batch = this.#nextBatch(limits);
    if (currentLeader === null || revision === 0n) return catchUp();
    const stored = [];
    const { term } = currentLeader;
    for (const [at, proposal] of batch.entries())
      stored.push(await this.#prepareEntry(proposal, { index: last.index + 1 + at, term }, limits));
    const puts = stored.map((value, at) => ({ key: keys.entry(last.index + 1 + at), value }));
    const unsent = batch.filter(({ isSent }) => !isSent);
    for (const proposal of unsent) proposal.isSent = true;
    const { succeeded, header } = await client
      .transact({
        compare: [
          isUnchanged(keys.leader, currentLeader.revision),
          isUnchanged(keys.entry(last.index), revision),
          isAbsent(keys.entry(last.index + 1)),
          isPresent(keys.member(memberId)),
        ],
        success: puts.map(({ key, value }) => put(key, value)),
      })
      .catch((thrown: unknown) => {
        if (hadNoEffect(thrown)) for (const proposal of unsent) proposal.isSent = false;
        throw thrown;
      });
    if (succeeded) {
      const modRevision = header?.revision ?? 0n;
      entries.add(puts.map((each) => ({ ...each, modRevision })));
      return;
    }
    // The log or the leader has changed, possibly through an earlier attempt of ours. No earlier attempt can succeed
    // now, so any proposal that is not in the log after catching up was not written.
    await catchUp();
    for (const proposal of batch) proposal.isSent = false;
  }

  /** The oldest proposals that fit into one transaction. A proposal that is stored in parts always starts a batch. */
  #nextBatch(limits: RequestLimits): readonly Proposal[] {
    let bytes = 0;
    const end = this.#queue.findIndex(({ payload }, at) => {
      bytes += payload.length;
      return at > 0 && (at >= limits.operations || bytes > limits.bytes || !isInline(payload, limits));
    });
    return this.#queue.slice(0, end === -1 ? this.#queue.length : end);
  }

  /** Returns the encoded entry. A large payload is first written to etcd in parts, which the entry refers to. */
  async #prepareEntry(
    { payload, sequences }: Proposal,
    { index, term }: LogPosition,
    limits: RequestLimits,
  ): Promise<Uint8Array> {
    const sequence = sequences.get(limits.bytes) ?? ++this.#sequence;
    sequences.set(limits.bytes, sequence);
    const entry = { term: BigInt(term), writer: this.#writerId, sequence, payload, parts: 0 };
    if (isInline(payload, limits)) return encodeEntry(entry);
    const location = largeEntryLocation(index, entry);
    const parts = await writeParts(this.#options, location, { value: payload, partBytes: limits.bytes });
    return encodeEntry({ ...entry, payload: new Uint8Array(), parts });
  }

  #remove(matches: (proposal: Proposal) => boolean): readonly Proposal[] {
    const removed = this.#queue.filter(matches);
    if (removed.length === 0) return removed;
    this.#queue = this.#queue.filter((proposal) => !matches(proposal));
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

/** The location of a large entry's payload. It includes the writer, because several may compete for one index. */
export function largeEntryLocation(
  index: number,
  { writer, sequence }: Pick<StoredEntry, "writer" | "sequence">,
): PartsLocation {
  return ["entries", index, `${Buffer.from(writer).toString("hex")}-${sequence}`];
}
