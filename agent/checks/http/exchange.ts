/** The parts of a response's status line and headers that a check uses. */
export type HttpResponseHead = {
  readonly status: number;
  readonly location: string | null;
  /** The body's codings in the order they were applied, such as `br, gzip`. Empty if there are none. */
  readonly encoding: string;
  /** The Content-Type header, or empty if it is missing. */
  readonly contentType: string;
  /** Whether Content-Length determines the length of the body. */
  readonly hasLength: boolean;
};

/** The result of one HTTP request. */
export type ExchangeResult =
  | {
      readonly kind: "answered";
      readonly head: HttpResponseHead;
      /** The first `maxBodyBytes` of the body. Empty unless `isBodyWanted` was set. */
      readonly body: Buffer;
      readonly isTruncated: boolean;
    }
  | { readonly kind: "broken"; readonly error: unknown; readonly hasResponseStarted: boolean }
  | { readonly kind: "aborted"; readonly phase: ExchangePhase; readonly bytesRead: number };

export type ExchangePhase = "connecting" | "waiting" | "reading";

export type BodyLimits = {
  readonly isBodyWanted: boolean;
  /** Reading stops after this many bytes, even if the body is discarded. */
  readonly maxBodyBytes: number;
};

const EMPTY = Buffer.alloc(0);

/** Collects the response to one request, within the body limits, and reports the result exactly once. */
export class ExchangeState {
  readonly #limits: BodyLimits;
  readonly #settle: (exchange: ExchangeResult) => void;
  #phase: ExchangePhase = "connecting";
  #head: HttpResponseHead = { status: 0, location: null, encoding: "", contentType: "", hasLength: false };
  #chunks: Buffer[] = [];
  #bytesRead = 0;
  #isSettled = false;

  constructor(limits: BodyLimits, settle: (exchange: ExchangeResult) => void) {
    this.#limits = limits;
    this.#settle = settle;
  }

  onSent(): void {
    this.#phase = "waiting";
  }

  onHead(head: HttpResponseHead): void {
    this.#phase = "reading";
    this.#head = head;
  }

  /** Copies the chunk, so the caller may reuse its buffer. */
  onBody(chunk: Buffer): void {
    const remainingBytes = this.#limits.maxBodyBytes - this.#bytesRead;
    this.#bytesRead += chunk.length;
    if (this.#limits.isBodyWanted && remainingBytes > 0)
      this.#chunks.push(Buffer.from(chunk.subarray(0, remainingBytes)));
    if (chunk.length > remainingBytes) this.#complete(true);
  }

  end(): void {
    this.#complete(false);
  }

  fail(error: unknown, hasResponseStarted: boolean): void {
    this.#finish({ kind: "broken", error, hasResponseStarted });
  }

  abort(): void {
    // An endless body, such as an event or audio stream, is no timeout if the check ignores the body.
    const isStream = this.#bytesRead > 0 && !this.#head.hasLength;
    if (isStream && !this.#limits.isBodyWanted) return this.#complete(true);
    this.#finish({ kind: "aborted", phase: this.#phase, bytesRead: this.#bytesRead });
  }

  get phase(): ExchangePhase {
    return this.#phase;
  }

  #complete(isTruncated: boolean): void {
    const body = this.#chunks.length === 0 ? EMPTY : Buffer.concat(this.#chunks);
    this.#finish({ kind: "answered", head: this.#head, body, isTruncated });
  }

  #finish(exchange: ExchangeResult): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#chunks = [];
    this.#settle(exchange);
  }
}
