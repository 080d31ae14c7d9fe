import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallContext } from "../../../common/grpc/service.js";
import { invalidMessage } from "../../../common/wire/values.js";
import type { ExchangeRequest, ExchangeResponseSchema } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { RaftMessage } from "../raft/message.js";
import { verifySender, refuseOutsider, memberRemovedError } from "./peer-auth.js";
import type { MemberRoster } from "./peer-auth.js";
import { decodeEnvelope, encodeEnvelope } from "./codec.js";
import type { ReceivedEnvelope } from "./codec.js";
import type { PeerConnectionOptions } from "./peer-connection.js";
import { SendQueue } from "./send-queue.js";

type Response = MessageInitShape<typeof ExchangeResponseSchema>;

type InboundOptions = Pick<PeerConnectionOptions, "own" | "clock" | "onMessages" | "onUnknown"> & {
  readonly roster: MemberRoster;
  readonly context: CallContext;
};

/**
 * A stream that a peer opened to this member. It also carries outgoing messages while this member has no stream of its
 * own to that peer, for example because it was just added and knows no addresses yet.
 */
export class InboundStream {
  readonly peer: string;
  readonly #options: InboundOptions;
  readonly #requests: AsyncIterator<ExchangeRequest>;
  readonly #queue: SendQueue;
  readonly #ended = new AbortController();
  #error: Error | null = null;

  private constructor(
    peer: string,
    requests: AsyncIterator<ExchangeRequest>,
    options: InboundOptions,
    first: ReceivedEnvelope,
  ) {
    this.peer = peer;
    this.#options = options;
    this.#queue = new SendQueue(options.clock);
    this.#requests = requests;
    this.#dispatch(first);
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
    return new InboundStream(envelope.from, requests, options, envelope);
  }

  get dropped(): number {
    return this.#queue.dropped;
  }

  /** Returns false if the message was dropped. */
  send(message: RaftMessage): boolean {
    return this.#queue.push(message);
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
  async *responses(): AsyncGenerator<Response> {
    const { own, context } = this.#options;
    const signal = AbortSignal.any([context.signal, this.#ended.signal]);
    void this.#receive();
    const { memberId: from, ...tier } = own;
    const envelope = { ...tier, from, to: this.peer };
    // The first, empty frame confirms the connection and identifies this member.
    yield { envelope: encodeEnvelope({ ...envelope, messages: [] }) };
    for (;;) {
      await this.#queue.wait(signal);
      if (signal.aborted) break;
      yield { envelope: encodeEnvelope({ ...envelope, messages: this.#queue.take() }) };
    }
    if (this.#error !== null) throw this.#error;
  }

  #dispatch({ messages, unknownKinds }: ReceivedEnvelope): void {
    const { onMessages, onUnknown } = this.#options;
    if (messages.length > 0) onMessages(messages);
    if (unknownKinds.length > 0) onUnknown(this.peer, unknownKinds);
  }

  async #receive(): Promise<void> {
    const { own, roster, context } = this.#options;
    try {
      for (;;) {
        const next = await this.#requests.next();
        if (next.done === true || this.#ended.signal.aborted) break;
        const envelope = decodeEnvelope(next.value.envelope);
        verifySender(own, envelope, context.identity, roster);
        if (envelope.from !== this.peer)
          throw invalidMessage(`a message from "${envelope.from}" arrived on the stream of "${this.peer}"`);
        this.#dispatch(envelope);
      }
    } catch (thrown) {
      if (!context.signal.aborted) this.#error = thrown instanceof Error ? thrown : new Error(String(thrown));
    } finally {
      this.#ended.abort();
    }
  }
}
