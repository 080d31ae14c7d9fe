import { constants } from "node:http2";
import type { ServerHttp2Stream } from "node:http2";
import type { Metadata } from "@grpc/grpc-js";

/** A configuration of sixteen megabytes is the longest message, and those are rare. */
const BYTES_MAX = 128 * 1024 * 1024;
/** About what an open call costs without any message. */
const CALL_BYTES = 16 * 1024;
const LOOK_EVERY_MS = 500;

/** What grpc-js knows of a call, by the names in its own code; undefined where these have changed. */
type Inside = {
  readonly stream?: ServerHttp2Stream;
  readonly decoder?: { readonly readMessageSize: number; readonly readMessageRemaining: number };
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
 * - Calls and the answers that they do not take, of each caller by itself, for a whole fleet may be told something at once: beyond
 *   the bound it loses them all.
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
      const bytes = unreadBytes(held);
      sum += bytes;
      if (bytes > 0) unread.set(held.address, (unread.get(held.address) ?? 0) + bytes);
      unsent.set(held.caller, (unsent.get(held.caller) ?? 0) + CALL_BYTES + unsentBytes(held));
    }
    const [most] = sum > this.#bytesMax ? ([...unread].sort(([, a], [, b]) => b - a)[0] ?? []) : [];
    for (const held of this.#calls.values()) {
      const isTooMuch =
        (held.address === most && unreadBytes(held) > 0) || (unsent.get(held.caller) ?? 0) > this.#bytesMax;
      if (isTooMuch) held.stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    }
  }
}

function unreadBytes({ decoder, readQueue, buffers, requestBytes }: Held): number {
  let bytes = requestBytes;
  if (decoder.readMessageRemaining > 0) bytes += decoder.readMessageSize - decoder.readMessageRemaining;
  for (const { compressedMessage } of readQueue) bytes += compressedMessage?.length ?? 0;
  for (const message of buffers.readableBuffer ?? []) bytes += message?.length ?? 0;
  return bytes;
}

function unsentBytes({ stream, buffers }: Held): number {
  return (buffers.writableBuffer ?? []).reduce((sum, { chunk }) => sum + chunk.length, stream.writableLength);
}
