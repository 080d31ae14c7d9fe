import { ConnectionError } from "./connection-error.js";

/** The default limit for replies between two `resetLimit` calls. INFO of a large server has about 10 KiB. */
export const MAX_REPLY_BYTES = 1024 * 1024;
/** Status, error and length lines are short. Redis has the same limit. */
const MAX_LINE_BYTES = 64 * 1024;
const MAX_ELEMENTS = 1_000_000;
/** ROLE and COMMAND nest three deep. */
const MAX_DEPTH = 32;

const CR = 0x0d;
const LF = 0x0a;
const PLUS = 0x2b;
const MINUS = 0x2d;
const COLON = 0x3a;
const DOLLAR = 0x24;
const ASTERISK = 0x2a;

export type RedisReply = string | number | null | ReplyError | readonly RedisReply[];

/** An error reply: the server is alive, but rejected the command. */
export class ReplyError extends Error {
  override readonly name = "ReplyError";
}

/** An array whose elements have not all arrived. */
type OpenArray = { readonly items: RedisReply[]; readonly length: number };

/**
 * An incremental RESP2 parser (https://redis.io/docs/latest/develop/reference/protocol-spec/). The limits above bound
 * its memory, even if a peer sends endless data or declares a billion elements.
 */
export class ReplyReader {
  readonly #onReply: (reply: RedisReply) => void;
  readonly #bytesMax: number;
  /** Received bytes that are not parsed yet: the start of a line or of a bulk string. */
  #parts: Buffer[] = [];
  #partsBytes = 0;
  /** The size of the incomplete bulk string. `#parts` are not concatenated before they reach it. */
  #neededBytes = 0;
  readonly #arrays: OpenArray[] = [];
  #receivedBytes = 0;

  constructor(onReply: (reply: RedisReply) => void, bytesMax = MAX_REPLY_BYTES) {
    this.#onReply = onReply;
    this.#bytesMax = bytesMax;
  }

  /** No reply is partly received. */
  get isIdle(): boolean {
    return this.#partsBytes === 0 && this.#arrays.length === 0;
  }

  /** Restarts the count towards the size limit. */
  resetLimit(): void {
    this.#receivedBytes = 0;
  }

  /**
   * Parses received bytes. The caller may reuse `chunk` afterwards.
   * @throws ConnectionError `protocol` or `tooLarge`. The reader is unusable after that.
   */
  push(chunk: Buffer): void {
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes > this.#bytesMax) throw tooLarge(this.#bytesMax);
    let bytes = chunk;
    if (this.#partsBytes > 0) {
      this.#buffer(chunk);
      if (this.#partsBytes < this.#neededBytes) return;
      bytes = Buffer.concat(this.#parts, this.#partsBytes);
      this.#parts = [];
      this.#partsBytes = 0;
    }
    let at = 0;
    while (at < bytes.length) {
      const next = this.#readValue(bytes, at);
      if (next === -1) return this.#buffer(bytes.subarray(at));
      at = next;
    }
  }

  #buffer(bytes: Buffer): void {
    this.#parts.push(Buffer.from(bytes));
    this.#partsBytes += bytes.length;
  }

  /** Parses one value. Returns the offset of the next one, or -1 if this one is incomplete. */
  #readValue(bytes: Buffer, at: number): number {
    const lineEnd = bytes.indexOf(CR, at + 1);
    if (lineEnd === -1 || lineEnd + 1 >= bytes.length) {
      if (bytes.length - at > MAX_LINE_BYTES) throw protocolError("a line is too long");
      this.#neededBytes = 0;
      // Fail early on an invalid type byte instead of waiting for the end of the line.
      if (!isTypeByte(bytes[at])) throw protocolError(excerpt(bytes, at));
      return -1;
    }
    const next = lineEnd + 2;
    if (bytes[lineEnd + 1] !== LF) throw protocolError(excerpt(bytes, at));
    switch (bytes[at]) {
      case PLUS:
        this.#emit(bytes.toString("utf8", at + 1, lineEnd));
        return next;
      case MINUS:
        this.#emit(new ReplyError(bytes.toString("utf8", at + 1, lineEnd)));
        return next;
      case COLON:
        this.#emit(parseInteger(bytes, at, lineEnd));
        return next;
      case DOLLAR:
        return this.#readBulkString(bytes, at, next, parseInteger(bytes, at, lineEnd));
      case ASTERISK:
        this.#openArray(parseInteger(bytes, at, lineEnd));
        return next;
      default:
        throw protocolError(excerpt(bytes, at));
    }
  }

  #readBulkString(bytes: Buffer, at: number, from: number, length: number): number {
    if (length < 0) {
      this.#emit(null);
      return from;
    }
    if (length > this.#bytesMax) throw tooLarge(this.#bytesMax);
    const next = from + length + 2;
    if (next > bytes.length) {
      this.#neededBytes = next - at;
      return -1;
    }
    if (bytes[next - 2] !== CR || bytes[next - 1] !== LF)
      throw protocolError("a bulk string does not match its declared length");
    this.#emit(bytes.toString("utf8", from, from + length));
    return next;
  }

  #openArray(length: number): void {
    if (length > MAX_ELEMENTS) throw protocolError("an array has more than a million elements");
    if (this.#arrays.length === MAX_DEPTH)
      throw protocolError(`arrays are nested more than ${MAX_DEPTH} levels deep`);
    if (length < 0) this.#emit(null);
    else if (length === 0) this.#emit([]);
    else this.#arrays.push({ items: [], length });
  }

  /** Adds a complete value to the innermost open array, or emits it as the reply. */
  #emit(value: RedisReply): void {
    let complete = value;
    for (let array = this.#arrays.at(-1); array !== undefined; array = this.#arrays.at(-1)) {
      array.items.push(complete);
      if (array.items.length < array.length) return;
      this.#arrays.pop();
      complete = array.items;
    }
    this.#onReply(complete);
  }
}

function isTypeByte(byte: number | undefined): boolean {
  return byte === PLUS || byte === MINUS || byte === COLON || byte === DOLLAR || byte === ASTERISK;
}

function parseInteger(bytes: Buffer, at: number, lineEnd: number): number {
  const text = bytes.toString("latin1", at + 1, lineEnd);
  if (!/^[+-]?\d{1,20}$/.test(text)) throw protocolError(excerpt(bytes, at));
  return Number(text);
}

function tooLarge(bytesMax: number): ConnectionError {
  return new ConnectionError("tooLarge", `the reply is larger than ${bytesMax} bytes`);
}

function protocolError(what: string): ConnectionError {
  return new ConnectionError("protocol", `the response is not valid Redis protocol (RESP): ${what}`);
}

/** The start of invalid input, quoted for an error message. */
function excerpt(bytes: Buffer, at: number): string {
  return JSON.stringify(bytes.toString("latin1", at, Math.min(bytes.length, at + 60)));
}
