/**
 * IPC between a coordinator and its stream workers. Tuples, because tens of thousands pass per second.
 * "inquiry" requests a certificate's validation and "vouch" is the response. "gone" means that a call was aborted.
 */
import type { TlsConfig } from "../../../common/config/schema/tls.js";
import type { ErrorCode } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { CertificateSummary } from "../../../common/grpc/sockets/tls-listener.js";
import type { LogFields, LogLevel } from "../../../common/logging/logger.js";

/** An encoded gRPC message. If `needsAck`, the sender pauses the stream until the receiver replies `taken`. */
type StreamMessage = readonly ["message", call: number, bytes: Uint8Array, needsAck: boolean];
type Taken = readonly ["taken", call: number];

export type WorkerSettings = {
  /** The PEM contents. */
  readonly material: TlsConfig;
  /** The file names, for error messages. */
  readonly names: TlsConfig;
  readonly messageBytesMax: number;
};

export type ToWorker =
  | readonly ["settings", WorkerSettings]
  /** Sent together with the socket. */
  | readonly ["connection", clientHello: Uint8Array]
  | readonly ["vouch", fingerprint: string, isTrusted: boolean]
  | StreamMessage
  | Taken
  /** The last acknowledgement of each of these calls is still valid, so the worker repeats it. */
  | readonly ["receipts", calls: readonly number[]]
  | readonly ["fail", call: number, code: ErrorCode, message: string, hint: string | undefined]
  | readonly ["ping"]
  | readonly ["stop"];

export type FromWorker =
  | readonly ["ready"]
  /** A connection has ended. */
  | readonly ["closed"]
  | readonly ["inquiry", CertificateSummary]
  | readonly ["call", call: number, Omit<CallContext, "signal">]
  | StreamMessage
  | Taken
  /** Each of these calls has repeated its last heartbeat. */
  | readonly ["beats", calls: readonly number[]]
  /** The agent has finished sending. */
  | readonly ["end", call: number]
  | readonly ["gone", call: number, wasReset: boolean]
  | readonly ["log", LogLevel, event: string, LogFields]
  | readonly ["pong"];

const BATCH_INTERVAL_MS = 10;

/** Sends the first item without delay, and the items that closely follow it in batches. */
export class Batcher<Item> {
  readonly #send: (items: readonly Item[]) => void;
  readonly #intervalMs: number;
  #items: Item[] = [];
  #isScheduled = false;

  /** @param intervalMs The minimum time between two batches. */
  constructor(send: (items: readonly Item[]) => void, intervalMs = BATCH_INTERVAL_MS) {
    this.#intervalMs = intervalMs;
    this.#send = send;
  }

  add(item: Item): void {
    this.#items.push(item);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isScheduled = this.#items.length > 0;
    if (!this.#isScheduled) return;
    this.#send(this.#items);
    this.#items = [];
    setTimeout(this.#flush, this.#intervalMs);
  };
}

export const WINDOW_BYTES = 8_192;
export const MESSAGE_OVERHEAD_BYTES = 256;

/** Flow control for one direction of a stream. A slow reader has at most `WINDOW_BYTES` plus one message queued. */
export class FlowWindow {
  #bytes = 0;

  /** Counts a message. Returns whether the next one must wait until the receiver has taken this one. */
  isFilledBy({ length }: Uint8Array): boolean {
    this.#bytes += MESSAGE_OVERHEAD_BYTES + length;
    if (this.#bytes < WINDOW_BYTES) return false;
    this.#bytes = 0;
    return true;
  }
}
