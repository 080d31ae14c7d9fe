import { constants } from "node:http2";
import type { ServerHttp2Stream } from "node:http2";
import type { Metadata } from "@grpc/grpc-js";
import { systemClock } from "../async/clock.js";
import { untilRoundMs } from "../async/repeat.js";
import { unmapped } from "../net/dual-stack.js";

/** Each of the two limits below. The largest message is a 16 MB configuration, and those are rare. */
const BYTES_MAX = 128 * 1024 * 1024;
/** The approximate overhead of an open call. */
const CALL_BYTES = 16 * 1024;
/** The approximate overhead of one buffered chunk. */
const CHUNK_BYTES = 256;
/** `idle` applies while no request is buffered. */
const CHECK_INTERVAL_MS = { idle: 1_000, buffering: 500 } as const;

/** Private fields of a grpc-js call. Undefined if a later version renames them. */
type GrpcCallInternals = {
  readonly stream?: ServerHttp2Stream;
  readonly decoder?: { readonly readPartialMessage: Uint8Array[]; readonly readMessageRemaining: number };
  readonly readQueue?: readonly { readonly compressedMessage: Uint8Array | null }[];
};

/** The buffers of a handler's stream. Node.js limits them by message count, not by size. */
type Buffers = {
  readonly readableBuffer?: Iterable<Uint8Array | null>;
  readonly writableBuffer?: readonly { readonly chunk: Uint8Array }[];
};

type TrackedCall = Required<GrpcCallInternals> & {
  readonly address: string;
  readonly caller: string;
  buffers: Buffers;
  /** The size of a non-streaming request, which stays in memory until the call ends. */
  requestBytes: number;
};

/**
 * Limits the memory that clients can make a server buffer. HTTP/2 flow control does that only per call.
 * - Partial and unread requests have one limit for all clients. Above it, the address with the most loses those calls.
 * - Open calls and unsent responses have a limit per caller, because an update may go to all agents concurrently. Above
 *   it, the caller loses its newest calls.
 */
export class BufferLimiter {
  readonly #bytesMax: number;
  /** Keyed by metadata, the only object that both the interceptor and the handler see. */
  readonly #calls = new Map<Metadata, TrackedCall>();
  #isCheckScheduled = false;

  constructor(bytesMax = BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  /** Tracks a call's buffers until it closes. @param name Distinguishes callers that share an address. */
  watch(metadata: Metadata, call: { getPeer(): string }, name: string): void {
    const { stream, decoder, readQueue } = call as GrpcCallInternals;
    if (stream === undefined || decoder === undefined || readQueue === undefined) return;
    const address = unmapped(call.getPeer()).replace(/:\d+$/, "");
    const caller = `${address} ${name}`;
    this.#calls.set(metadata, { stream, decoder, readQueue, address, caller, buffers: {}, requestBytes: 0 });
    stream.once("close", () => this.#calls.delete(metadata));
    this.#scheduleCheck();
  }

  onSingleRequest(metadata: Metadata, request: Uint8Array): void {
    const tracked = this.#calls.get(metadata);
    if (tracked !== undefined) tracked.requestBytes = request.length;
  }

  onStream(stream: { readonly metadata: Metadata }): void {
    const tracked = this.#calls.get(stream.metadata);
    if (tracked !== undefined) tracked.buffers = stream as Buffers;
  }

  #scheduleCheck(intervalMs: number = CHECK_INTERVAL_MS.buffering): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    setTimeout(
      () => {
        this.#isCheckScheduled = false;
        const pace = this.#enforce() > 0 ? "buffering" : "idle";
        if (this.#calls.size > 0) this.#scheduleCheck(CHECK_INTERVAL_MS[pace]);
      },
      untilRoundMs(systemClock, intervalMs),
    ).unref();
  }

  /** Returns the size of the unread requests. */
  #enforce(): number {
    const unread = new Map<string, number>();
    const unsent = new Map<string, number>();
    let sum = 0;
    for (const tracked of this.#calls.values()) {
      // grpc-js retains the chunks of a complete message until the next message starts.
      if (tracked.decoder.readMessageRemaining === 0) tracked.decoder.readPartialMessage.length = 0;
      const bytes = unreadBytes(tracked);
      sum += bytes;
      if (bytes > 0) unread.set(tracked.address, (unread.get(tracked.address) ?? 0) + bytes);
      const callerBytes = (unsent.get(tracked.caller) ?? 0) + CALL_BYTES + unsentBytes(tracked);
      if (callerBytes > this.#bytesMax) resetStream(tracked);
      else unsent.set(tracked.caller, callerBytes);
    }
    if (sum <= this.#bytesMax) return sum;
    const [worstAddress] = [...unread].toSorted(([, left], [, right]) => right - left)[0] ?? [];
    for (const tracked of this.#calls.values())
      if (tracked.address === worstAddress && unreadBytes(tracked) > 0) resetStream(tracked);
    return sum;
  }
}

function resetStream({ stream }: TrackedCall): void {
  stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
}

function unreadBytes({ decoder, readQueue, buffers, requestBytes }: TrackedCall): number {
  let bytes = requestBytes;
  let previous: ArrayBufferLike | null = null;
  // Even a one-byte chunk retains the whole network buffer that it points into.
  for (const { buffer } of decoder.readPartialMessage) {
    bytes += CHUNK_BYTES + (buffer === previous ? 0 : buffer.byteLength);
    previous = buffer;
  }
  for (const { compressedMessage } of readQueue) bytes += CHUNK_BYTES + (compressedMessage?.length ?? 0);
  for (const message of buffers.readableBuffer ?? []) bytes += message?.length ?? 0;
  return bytes;
}

function unsentBytes({ stream, buffers }: TrackedCall): number {
  return (buffers.writableBuffer ?? []).reduce((sum, { chunk }) => sum + chunk.length, stream.writableLength);
}
