import { constants } from "node:http2";
import type { ServerHttp2Stream } from "node:http2";
import type { Metadata } from "@grpc/grpc-js";

/** A configuration of sixteen megabytes is the longest message, and those are rare. */
const BYTES_MAX = 128 * 1024 * 1024;
/** About what an open call costs without any message. */
const CALL_BYTES = 16 * 1024;
/** And a piece of one without its bytes. */
const PART_BYTES = 256;
const LOOK_EVERY_MS = 500;

/** What grpc-js knows of a call, by the names in its own code; undefined where these have changed. */
type Inside = {
  readonly stream?: ServerHttp2Stream;
  readonly decoder?: { readonly readPartialMessage: Uint8Array[]; readonly readMessageRemaining: number };
  readonly readQueue?: readonly { readonly compressedMessage: Uint8Array | null }[];
};

/** What Node's stream holds for a handler. It counts messages, whatever their size. */
type Buffers = {
  readonly readableBuffer?: Iterable<Uint8Array | null>;
  readonly writableBuffer?: readonly { readonly chunk: Uint8Array }[];
};

type Held = Required<Inside> & {
  readonly address: string;
  readonly caller: string;
  buffers: Buffers;
  /** Of a call with only one: it stays for as long as the call does. */
  requestBytes: number;
};

/**
 * Bounds what callers make a server hold, which flow control does for one call, and only in part.
 * - Requests that have begun, or wait to be read, of all callers together: beyond the bound the address that has most loses them.
 * - Calls and the answers that they do not take, of each caller by itself, for a whole fleet may be told something at once: it
 *   loses its newest, as far as they go beyond the bound.
 */
export class HeldMessages {
  readonly #bytesMax: number;
  /** A call's metadata is the one thing that both an interceptor and a handler get. */
  readonly #calls = new Map<Metadata, Held>();
  #willLook = false;

  constructor(bytesMax = BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  /** @param name Tells callers at one address apart. */
  watch(metadata: Metadata, call: { getPeer(): string }, name: string): void {
    const { stream, decoder, readQueue } = call as Inside;
    if (stream === undefined || decoder === undefined || readQueue === undefined) return;
    const address = call.getPeer().replace(/:\d+$/, "");
    const caller = `${address} ${name}`;
    this.#calls.set(metadata, { stream, decoder, readQueue, address, caller, buffers: {}, requestBytes: 0 });
    stream.once("close", () => this.#calls.delete(metadata));
    this.#lookLater();
  }

  onOnlyRequest(metadata: Metadata, request: Uint8Array): void {
    const held = this.#calls.get(metadata);
    if (held !== undefined) held.requestBytes = request.length;
  }

  onStream(stream: { readonly metadata: Metadata }): void {
    const held = this.#calls.get(stream.metadata);
    if (held !== undefined) held.buffers = stream as Buffers;
  }

  #lookLater(): void {
    if (this.#willLook) return;
    this.#willLook = true;
    setTimeout(() => {
      this.#willLook = false;
      this.#look();
      if (this.#calls.size > 0) this.#lookLater();
    }, LOOK_EVERY_MS).unref();
  }

  #look(): void {
    const unread = new Map<string, number>();
    const unsent = new Map<string, number>();
    let sum = 0;
    for (const held of this.#calls.values()) {
      // grpc-js keeps the parts of a whole message until the next one begins.
      if (held.decoder.readMessageRemaining === 0) held.decoder.readPartialMessage.length = 0;
      const bytes = unreadBytes(held);
      sum += bytes;
      if (bytes > 0) unread.set(held.address, (unread.get(held.address) ?? 0) + bytes);
      const own = (unsent.get(held.caller) ?? 0) + CALL_BYTES + unsentBytes(held);
      if (own > this.#bytesMax) cutOff(held);
      else unsent.set(held.caller, own);
    }
    if (sum <= this.#bytesMax) return;
    const [most] = [...unread].toSorted(([, left], [, right]) => right - left)[0] ?? [];
    for (const held of this.#calls.values()) if (held.address === most && unreadBytes(held) > 0) cutOff(held);
  }
}

function cutOff({ stream }: Held): void {
  stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
}

function unreadBytes({ decoder, readQueue, buffers, requestBytes }: Held): number {
  let bytes = requestBytes;
  let before: ArrayBufferLike | null = null;
  // Each part, be it of one byte, keeps all that was read from the network with it.
  for (const { buffer } of decoder.readPartialMessage) {
    bytes += PART_BYTES + (buffer === before ? 0 : buffer.byteLength);
    before = buffer;
  }
  for (const { compressedMessage } of readQueue) bytes += PART_BYTES + (compressedMessage?.length ?? 0);
  for (const message of buffers.readableBuffer ?? []) bytes += message?.length ?? 0;
  return bytes;
}

function unsentBytes({ stream, buffers }: Held): number {
  return (buffers.writableBuffer ?? []).reduce((sum, { chunk }) => sum + chunk.length, stream.writableLength);
}
