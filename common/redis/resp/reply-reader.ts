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
/** A reply whose bulk strings may be buffers. */
export type BinaryReply = Buffer | string | number | null | ReplyError | readonly BinaryReply[];

/** Receives the part at `offset` of a bulk string of `length` bytes. It must copy what it keeps. */
export type PieceSink = (piece: Buffer, offset: number, length: number) => void;
/** Whether a bulk string becomes UTF-8 text or a buffer. With a sink it is never held in memory, and its reply is null. */
export type BulkMode = "text" | "binary" | PieceSink;

/** An error reply: the server is alive, but rejected the command. */
export class ReplyError extends Error {
  override readonly name = "ReplyError";
}

/** An array whose elements have not all arrived. */
type OpenArray = { readonly items: BinaryReply[]; readonly length: number };
/** A bulk string of which `offset` bytes have arrived. */
type OpenBulk = {
  readonly target: Buffer | PieceSink;
  readonly isText: boolean;
  readonly length: number;
  offset: number;
};

/**
 * An incremental RESP2 parser (https://redis.io/docs/latest/develop/reference/protocol-spec/). The limits above bound
 * its memory, even if a peer sends endless data or declares a billion elements.
 */
export class ReplyReader {
  readonly #onReply: (reply: BinaryReply) => void;
  readonly #bytesMax: number;
  readonly #bulkMode: () => BulkMode;
  /** Received bytes that are not parsed yet: the start of a line, or of a bulk string's CRLF. */
  #rest: Buffer | null = null;
  #bulk: OpenBulk | null = null;
  readonly #arrays: OpenArray[] = [];
  #receivedBytes = 0;

  /**
   * @param bytesMax Infinity also lifts the limit on the elements of an array.
   * @param bulkMode Called at the start of each bulk string.
   */
  constructor(
    onReply: (reply: BinaryReply) => void,
    bytesMax = MAX_REPLY_BYTES,
    bulkMode: () => BulkMode = asText,
  ) {
    this.#onReply = onReply;
    this.#bytesMax = bytesMax;
    this.#bulkMode = bulkMode;
  }

  /** No reply is partly received. */
  get isIdle(): boolean {
    return this.#rest === null && this.#bulk === null && this.#arrays.length === 0;
  }

  /** Restarts the count towards the size limit. */
  resetLimit(): void {
    this.#receivedBytes = 0;
  }

  /**
   * Parses received bytes. The caller may reuse `chunk` afterwards.
   * @throws ConnectionError `protocol` or `tooLarge`, or what a sink throws. The reader is unusable after that.
   */
  push(chunk: Buffer): void {
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes > this.#bytesMax) throw tooLarge(this.#bytesMax);
    const bytes = this.#rest === null ? chunk : Buffer.concat([this.#rest, chunk]);
    this.#rest = null;
    let at = 0;
    while (at < bytes.length) {
      const next = this.#bulk === null ? this.#readValue(bytes, at) : this.#readPiece(this.#bulk, bytes, at);
      if (next === -1) break;
      at = next;
    }
    if (at < bytes.length) this.#rest = Buffer.from(bytes.subarray(at));
  }

  /** Parses the line that starts a value. Returns the offset at which to continue, or -1 if the line is incomplete. */
  #readValue(bytes: Buffer, at: number): number {
    const lineEnd = bytes.indexOf(CR, at + 1);
    if (lineEnd === -1 || lineEnd + 1 >= bytes.length) {
      if (bytes.length - at > MAX_LINE_BYTES) throw protocolError("a line is too long");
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
        return this.#openBulk(bytes, next, parseInteger(bytes, at, lineEnd));
      case ASTERISK:
        this.#openArray(parseInteger(bytes, at, lineEnd));
        return next;
      default:
        throw protocolError(excerpt(bytes, at));
    }
  }

  #openBulk(bytes: Buffer, from: number, length: number): number {
    if (length < 0) {
      this.#emit(null);
      return from;
    }
    if (length > this.#bytesMax) throw tooLarge(this.#bytesMax);
    const mode = this.#bulkMode();
    const isText = mode === "text";
    const end = from + length;
    // Most text arrives in one chunk, and needs no copy.
    if (isText && bytes[end] === CR && bytes[end + 1] === LF) {
      this.#emit(bytes.toString("utf8", from, end));
      return end + 2;
    }
    const target = typeof mode === "function" ? mode : Buffer.allocUnsafe(length);
    this.#bulk = { target, isText, length, offset: 0 };
    return from;
  }

  /** Reads the next part of a bulk string, or its CRLF. Returns the offset at which to continue, or -1. */
  #readPiece(bulk: OpenBulk, bytes: Buffer, at: number): number {
    const { target, isText, length, offset } = bulk;
    if (offset < length) {
      const end = Math.min(bytes.length, at + length - offset);
      if (typeof target === "function") target(bytes.subarray(at, end), offset, length);
      else bytes.copy(target, offset, at, end);
      bulk.offset += end - at;
      return end;
    }
    if (at + 2 > bytes.length) return -1;
    if (bytes[at] !== CR || bytes[at + 1] !== LF)
      throw protocolError("a bulk string does not match its declared length");
    this.#bulk = null;
    if (typeof target === "function") this.#emit(null);
    else this.#emit(isText ? target.toString() : target);
    return at + 2;
  }

  #openArray(length: number): void {
    if (length > MAX_ELEMENTS && this.#bytesMax !== Infinity)
      throw protocolError("an array has more than a million elements");
    if (this.#arrays.length === MAX_DEPTH)
      throw protocolError(`arrays are nested more than ${MAX_DEPTH} levels deep`);
    if (length < 0) this.#emit(null);
    else if (length === 0) this.#emit([]);
    else this.#arrays.push({ items: [], length });
  }

  /** Adds a complete value to the innermost open array, or emits it as the reply. */
  #emit(value: BinaryReply): void {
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

function asText(): BulkMode {
  return "text";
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
