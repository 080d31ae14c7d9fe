import { randomBytes } from "node:crypto";
import type { Clock } from "../../../common/clock.js";
import type { ClusterduckError } from "../../../common/errors.js";
import { formatBytes } from "../../../common/failover-text.js";
import { Wakeup } from "../../../common/wakeup.js";
import type { StoredEntry } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import { noLeader, outcomeUnknown, overloaded } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";
import type { EtcdClient } from "./client.js";
import type { Keys } from "./keys.js";
import { encodeEntry } from "./known-entries.js";
import type { KnownEntries } from "./known-entries.js";
import { isAbsent, isThere, isUnchanged, put } from "./operations.js";
import { writeParts } from "./parts.js";
import type { Place } from "./parts.js";

type AppenderOptions = {
  readonly client: EtcdClient;
  readonly keys: Keys;
  readonly memberId: string;
  readonly entries: KnownEntries;
  /** Who leads, as far as is known; null: nobody. */
  readonly leader: () => { readonly term: number; readonly revision: bigint } | null;
  /** Looks what has become of the log and of the leader. */
  readonly look: () => Promise<void>;
  /** An attempt has failed; the next one follows when this resolves. */
  readonly onFailed: (thrown: unknown) => Promise<void>;
  readonly clock: Clock;
  /** How long a proposal may take, milliseconds. */
  readonly timeoutMs: number;
};

type Proposal = {
  readonly sequence: bigint;
  readonly payload: Uint8Array;
  readonly cancelDeadline: () => void;
  /** It may stand in the log: nobody has said that it does not. */
  isSent: boolean;
  readonly resolve: (position: LogPosition) => void;
  readonly reject: (error: ClusterduckError) => void;
};

const ACTION = "Cannot commit the change";
const MAX_PENDING_BYTES = 64 * 1024 * 1024;
/** etcd takes 128 operations at once, and 1.5 MiB, unless it was told otherwise. */
const BATCH_ENTRIES = 100;
const BATCH_BYTES = 1024 * 1024;
/** Larger payloads stand beside the log. Bytes. */
const INLINE_BYTES = 256 * 1024;
const RETRY_MS = 50;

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

  constructor(options: AppenderOptions) {
    this.#options = options;
  }

  add(payload: Uint8Array): Promise<LogPosition> {
    const bytes = payload.length;
    if (this.#pendingBytes > 0 && this.#pendingBytes + bytes > MAX_PENDING_BYTES)
      return Promise.reject(overloaded(ACTION, `${formatBytes(this.#pendingBytes)} of changes`));
    this.#pendingBytes += bytes;
    return new Promise((resolve, reject) => {
      const { clock, timeoutMs } = this.#options;
      const sequence = ++this.#sequence;
      const cancelDeadline = clock.deadline(timeoutMs, () => this.#expire(sequence));
      this.#queue.push({ sequence, payload, cancelDeadline, isSent: false, resolve, reject });
      this.wake();
    });
  }

  /** An entry is in the log. */
  onTaken(position: LogPosition, { writer, sequence }: StoredEntry): void {
    if (this.#queue.length === 0 || Buffer.compare(writer, this.#writer) !== 0) return;
    this.#remove((proposal) => proposal.sequence === sequence)[0]?.resolve(position);
  }

  /** A snapshot has taken the place of entries that were not seen. */
  onSkipped(): void {
    for (const { reject } of this.#remove(({ isSent }) => isSent))
      reject(outcomeUnknown(ACTION, "its log entry was replaced by a snapshot"));
  }

  /** A leader may be known by now. */
  wake(): void {
    this.#wakeup.wake();
  }

  #expire(sequence: bigint): void {
    const { timeoutMs } = this.#options;
    for (const { isSent, reject } of this.#remove((proposal) => proposal.sequence === sequence))
      reject(isSent ? outcomeUnknown(ACTION, "etcd did not confirm it") : noLeader(ACTION, timeoutMs));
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
          await this.#append();
        } catch (thrown) {
          // Whoever proposed is told when it lasts; what is wrong with etcd, the session tells.
          await this.#options.onFailed(thrown);
          await this.#options.clock.sleep(RETRY_MS, signal);
        }
      }
    }
  }

  async #append(): Promise<void> {
    const { client, keys, memberId, entries, leader, look } = this.#options;
    const led = leader();
    const { last, revision } = entries;
    const batch = this.#batch();
    if (led === null || revision === 0n) return look();
    const stored = [];
    for (const [at, proposal] of batch.entries())
      stored.push(await this.#store(proposal, last.index + 1 + at, led.term));
    const puts = stored.map((value, at) => ({ key: keys.entry(last.index + 1 + at), value }));
    for (const proposal of batch) proposal.isSent = true;
    const { succeeded, header } = await client.transact({
      compare: [
        isUnchanged(keys.leader, led.revision),
        isUnchanged(keys.entry(last.index), revision),
        isAbsent(keys.entry(last.index + 1)),
        isThere(keys.member(memberId)),
      ],
      success: puts.map(({ key, value }) => put(key, value)),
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

  /** A large one comes alone. */
  #batch(): readonly Proposal[] {
    let bytes = 0;
    const end = this.#queue.findIndex(({ payload }, at) => {
      bytes += payload.length;
      return at > 0 && (at >= BATCH_ENTRIES || bytes > BATCH_BYTES || payload.length > INLINE_BYTES);
    });
    return this.#queue.slice(0, end === -1 ? this.#queue.length : end);
  }

  async #store({ payload, sequence }: Proposal, index: number, term: number): Promise<Uint8Array> {
    const { client, keys } = this.#options;
    const entry = { term: BigInt(term), writer: this.#writer, sequence, payload, parts: 0 };
    if (payload.length <= INLINE_BYTES) return encodeEntry(entry);
    const parts = await writeParts(client, keys, largeEntry(index, entry), payload);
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

/** Where the payload of a large entry lies: coordinators may write theirs for the same index at the same time. */
export function largeEntry(
  index: number,
  { writer, sequence }: Pick<StoredEntry, "writer" | "sequence">,
): Place {
  return ["entries", index, `${Buffer.from(writer).toString("hex")}-${sequence}`];
}
