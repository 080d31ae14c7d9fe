/** What a coordinator and its stream workers tell each other. Tuples: ten thousands a second are copied between processes. */
import type { TlsConfig } from "../../../common/config/model.js";
import type { ErrorCode } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { CertificateSummary } from "../../../common/grpc/tls-listener.js";
import type { LogFields, LogLevel } from "../../../common/logging/logger.js";

/** Of a stream, as it is on the wire. `isAwaited`: no other follows before it is `taken`. */
type Message = readonly ["message", call: number, bytes: Uint8Array, isAwaited: boolean];
type Taken = readonly ["taken", call: number];

export type WorkerSettings = {
  /** PEM texts. */
  readonly material: TlsConfig;
  /** What messages call them. */
  readonly names: TlsConfig;
  readonly messageBytesMax: number;
};

export type ToWorker =
  | readonly ["settings", WorkerSettings]
  /** Comes with the socket. */
  | readonly ["connection", clientHello: Uint8Array]
  | readonly ["vouch", fingerprint: string, isGood: boolean]
  | Message
  | Taken
  /** Their last receipts still hold. */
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
  | Message
  | Taken
  /** Each has repeated its last heartbeat. */
  | readonly ["beats", calls: readonly number[]]
  /** The caller has sent all. */
  | readonly ["end", call: number]
  | readonly ["gone", call: number]
  | readonly ["log", LogLevel, event: string, LogFields]
  | readonly ["pong"];

const GATHER_MS = 10;

/** Sends words in batches: the first at once, those that follow it closely together. */
export class Batcher<Word> {
  readonly #send: (words: readonly Word[]) => void;
  readonly #gatherMs: number;
  #words: Word[] = [];
  #isDue = false;

  /** @param gatherMs From one batch to the next, at the least. */
  constructor(send: (words: readonly Word[]) => void, gatherMs = GATHER_MS) {
    this.#gatherMs = gatherMs;
    this.#send = send;
  }

  add(word: Word): void {
    this.#words.push(word);
    if (this.#isDue) return;
    this.#isDue = true;
    setImmediate(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isDue = this.#words.length > 0;
    if (!this.#isDue) return;
    this.#send(this.#words);
    this.#words = [];
    setTimeout(this.#flush, this.#gatherMs);
  };
}

export const WINDOW_BYTES = 8_192;
/** What a message costs beside its bytes. */
export const MESSAGE_BYTES = 256;

/** Flow control for one direction of a stream: whoever reads slowly has so many bytes and one message waiting, and no more. */
export class Window {
  #bytes = 0;

  /** Counts a message. Returns whether the next one has to wait until this one is taken. */
  isFilledBy({ length }: Uint8Array): boolean {
    this.#bytes += MESSAGE_BYTES + length;
    if (this.#bytes < WINDOW_BYTES) return false;
    this.#bytes = 0;
    return true;
  }
}
