import type { CallContext } from "../../../common/grpc/service.js";
import { invalidMessage } from "../../../common/wire/values.js";
import type { ExchangeRequest } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { verifySender, refuseOutsider, memberRemovedError } from "./peer-auth.js";
import type { MemberRoster } from "./peer-auth.js";
import { decodeEnvelope } from "./codec.js";
import type { PeerConnectionOptions } from "./peer-connection.js";
import { SendQueue } from "./send-queue.js";
import type { OutgoingFrame } from "./send-queue.js";

type InboundOptions = Pick<PeerConnectionOptions, "own" | "clock" | "onEnvelope"> & {
  readonly roster: MemberRoster;
  readonly context: CallContext;
};

/**
 * A stream that a peer opened to this member. It also carries outgoing messages while this member has no working stream
 * to that peer: its ping is overdue, or it was just added and knows no addresses yet.
 */
export class InboundStream {
  readonly peer: string;
  readonly #options: InboundOptions;
  readonly #requests: AsyncIterator<ExchangeRequest>;
  readonly queue: SendQueue;
  readonly #ended = new AbortController();
  #error: Error | null = null;

  private constructor(peer: string, requests: AsyncIterator<ExchangeRequest>, options: InboundOptions) {
    this.peer = peer;
    this.#options = options;
    this.queue = new SendQueue(options.clock);
    this.#requests = requests;
  }

  /** Reads the first frame, which identifies the peer. @throws ClusterduckError if the peer is rejected. */
  static async accept(
    stream: AsyncIterable<ExchangeRequest>,
    options: InboundOptions,
  ): Promise<InboundStream | null> {
    const requests = stream[Symbol.asyncIterator]();
    const next = await requests.next();
    if (next.done === true) return null;
    const envelope = decodeEnvelope(next.value.envelope);
    verifySender(options.own, envelope, options.context.identity, options.roster);
    refuseOutsider(envelope.from, envelope.membershipProof, options.roster);
    options.onEnvelope(envelope);
    return new InboundStream(envelope.from, requests, options);
  }

  end(): void {
    this.#ended.abort();
  }

  /** If the peer was removed, closes the stream with that error, even if the peer is idle. */
  endIfRemoved(): void {
    if (!this.#options.roster.isRemoved(this.peer)) return;
    this.#error = memberRemovedError(this.peer);
    this.#ended.abort();
  }

  /** The outgoing frames. @throws ClusterduckError if the peer sends an invalid or unauthorized frame. */
  async *responses(): AsyncGenerator<OutgoingFrame> {
    const { own, context } = this.#options;
    const signal = AbortSignal.any([context.signal, this.#ended.signal]);
    void this.#receive();
    yield* this.queue.frames(own, this.peer, signal);
    if (this.#error !== null) throw this.#error;
  }

  async #receive(): Promise<void> {
    const { own, roster, context, onEnvelope } = this.#options;
    try {
      for (;;) {
        const next = await this.#requests.next();
        if (next.done === true || this.#ended.signal.aborted) break;
        const envelope = decodeEnvelope(next.value.envelope);
        verifySender(own, envelope, context.identity, roster);
        if (envelope.from !== this.peer)
          throw invalidMessage(`a message from "${envelope.from}" arrived on the stream of "${this.peer}"`);
        onEnvelope(envelope);
      }
    } catch (thrown) {
      if (!context.signal.aborted) this.#error = thrown instanceof Error ? thrown : new Error(String(thrown));
    } finally {
      this.#ended.abort();
    }
  }
}
