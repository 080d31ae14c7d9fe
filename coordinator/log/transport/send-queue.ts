import type { Clock } from "../../../common/async/clock.js";
import { entryBytes } from "../raft/entry.js";
import type { RaftMessage } from "../raft/message.js";
import { encodeEnvelope, FRAME_BYTES, MAX_FRAME_BYTES, NO_PROOF } from "./codec.js";
import type { LocalIdentity } from "./peer-auth.js";

export type OutgoingFrame = { readonly envelope: ReturnType<typeof encodeEnvelope> };

/** Rough upper bound on the size of a message, excluding its entries or payload. */
const MESSAGE_BYTES = 512;
/** Twice the core's default limit on in-flight bytes per peer. */
const MAX_QUEUED_BYTES = 32 * 1024 * 1024;
const MAX_QUEUED_MESSAGES = 8_192;
/** Limit on small messages in a frame with bulky ones, so that those neither starve nor overflow the frame. */
const SMALL_BYTES = 32 * 1024;
/** How long a new commit index waits for another message to share a frame with. */
const COMMIT_DELAY_MS = 2;

/** A FIFO queue for one priority class, with its own limits. */
class Lane {
  #messages: RaftMessage[] = [];
  #bytes = 0;

  get count(): number {
    return this.#messages.length;
  }

  /** Returns false if the lane is full. */
  push(message: RaftMessage): boolean {
    const bytes = bytesOf(message);
    if (this.#bytes + bytes > MAX_QUEUED_BYTES || this.count >= MAX_QUEUED_MESSAGES) return false;
    this.#messages.push(message);
    this.#bytes += bytes;
    return true;
  }

  /** Replaces the first matching queued message. Returns false if none matches. */
  replace(isReplaced: (waiting: RaftMessage) => boolean, message: RaftMessage): boolean {
    const at = this.#messages.findIndex(isReplaced);
    if (at !== -1) this.#messages[at] = message;
    return at !== -1;
  }

  /** Removes the messages that fit in `maxBytes`. The first is taken even if it is larger. */
  take(maxBytes: number): readonly RaftMessage[] {
    let bytes = 0;
    let count = 0;
    for (const message of this.#messages) {
      const messageBytes = bytesOf(message);
      if (count > 0 && bytes + messageBytes > maxBytes) break;
      bytes += messageBytes;
      count++;
    }
    this.#bytes -= bytes;
    return this.#messages.splice(0, count);
  }

  /** Returns the number of messages removed. */
  clear(): number {
    const { count } = this;
    this.#messages = [];
    this.#bytes = 0;
    return count;
  }
}

/**
 * The bounded queue of outgoing messages to one peer. It drops what does not fit, which Raft tolerates. Messages
 * accumulate while a frame is being sent, so a slow peer gets fewer and larger frames.
 *
 * Small messages overtake bulky ones, or heartbeats and replies behind megabytes of entries would be late enough to
 * cause an election. Appends keep their order, because reordering them causes rejections.
 *
 * An append that only announces a commit is held back briefly, unless a caller on the peer waits for that commit. The
 * leader can then respond to its own caller first, and the next append makes the announcement unnecessary.
 */
export class SendQueue {
  readonly #small = new Lane();
  readonly #bulky = new Lane();
  #dropped = 0;
  readonly #clock: Pick<Clock, "after">;
  #wakeReader: () => void = () => undefined;
  #held: { readonly message: RaftMessage; readonly cancel: () => void } | null = null;
  /** The index of the peer's last forwarded proposal, or null once its commit has been announced. */
  #awaitedIndex: number | null = null;

  constructor(clock: Pick<Clock, "after">) {
    this.#clock = clock;
  }

  get dropped(): number {
    return this.#dropped;
  }

  /** Returns false if the message was dropped. */
  push(message: RaftMessage): boolean {
    if (message.kind === "proposeReply" && message.outcome.kind === "appended")
      this.#awaitedIndex = message.outcome.position.index;
    if (message.kind !== "append") {
      this.#releaseHeld();
    } else if (message.isQuiet === true && this.#awaitedIndex === null) {
      const cancel = this.#held?.cancel ?? this.#clock.after(COMMIT_DELAY_MS, () => this.#releaseHeld());
      this.#held = { message, cancel };
      return true;
    } else {
      this.#discardHeld();
      if (message.commit >= (this.#awaitedIndex ?? 0)) this.#awaitedIndex = null;
    }
    return this.#pushNow(message);
  }

  /** Yields the frames of a stream until `signal` aborts. The queue allows only one reader at a time. */
  async *frames(
    own: LocalIdentity,
    to: string,
    signal: AbortSignal,
    membershipProof = NO_PROOF,
  ): AsyncGenerator<OutgoingFrame> {
    const { memberId: from, clusterId, incarnation = "" } = own;
    signal.addEventListener("abort", () => this.#wakeReader(), { once: true });
    // The first, empty frame identifies this member.
    yield { envelope: encodeEnvelope({ clusterId, incarnation, from, to, membershipProof, messages: [] }) };
    while (!signal.aborted) {
      if (this.#isEmpty) await new Promise<void>((resolve) => (this.#wakeReader = resolve));
      else yield { envelope: encodeEnvelope({ clusterId, incarnation, from, to, messages: this.take() }) };
    }
  }

  /** Removes the messages for one frame, including at least one from each non-empty lane. */
  take(): readonly RaftMessage[] {
    const small = this.#small.take(this.#bulky.count > 0 ? SMALL_BYTES : FRAME_BYTES);
    if (this.#bulky.count === 0) return small;
    return [...small, ...this.#bulky.take(FRAME_BYTES)];
  }

  /** Drops all messages after a disconnect, because they would be stale when the peer returns. */
  clear(): void {
    this.#discardHeld();
    this.#dropped += this.#small.clear() + this.#bulky.clear();
  }

  get #isEmpty(): boolean {
    return this.#small.count === 0 && this.#bulky.count === 0;
  }

  #releaseHeld(): void {
    if (this.#held !== null) this.#pushNow(this.#held.message);
    this.#discardHeld();
  }

  #discardHeld(): void {
    this.#held?.cancel();
    this.#held = null;
  }

  #pushNow(message: RaftMessage): boolean {
    const isQueued = this.#enqueue(message);
    if (isQueued) this.#wakeReader();
    else this.#dropped++;
    return isQueued;
  }

  #enqueue(message: RaftMessage): boolean {
    if (isBulky(message)) {
      return bytesOf(message) <= MAX_FRAME_BYTES - SMALL_BYTES && this.#bulky.push(message);
    }
    // A newer heartbeat supersedes a queued one.
    const isHeartbeat = ({ kind }: RaftMessage): boolean => kind === "heartbeat";
    return (
      (message.kind === "heartbeat" && this.#small.replace(isHeartbeat, message)) || this.#small.push(message)
    );
  }
}

/** `timeoutNow` is in the bulky lane so that it cannot overtake the entries that the successor needs. */
function isBulky({ kind }: RaftMessage): boolean {
  return kind === "append" || kind === "propose" || kind === "timeoutNow";
}

function bytesOf(message: RaftMessage): number {
  switch (message.kind) {
    case "append":
      return message.entries.reduce((sum, entry) => sum + entryBytes(entry), MESSAGE_BYTES);
    case "propose":
      return MESSAGE_BYTES + message.payload.length;
    default:
      return MESSAGE_BYTES;
  }
}
