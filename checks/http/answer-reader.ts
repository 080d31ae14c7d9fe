import { MAX_HEADER_BYTES } from "./connection.js";
import type { AnswerHead } from "./exchange.js";
import { HeadersTooLargeError, ProtocolError } from "./http-errors.js";

export type AnswerEvents = {
  /** `keepAliveMs`: how long the server keeps the connection when nothing is asked; null: it does not say. */
  onHead(head: AnswerHead, keepAliveMs: number | null): void;
  onBody(bytes: Buffer): void;
  /** `isReusable`: another request may follow on this connection. */
  onEnd(isReusable: boolean): void;
};

type State = "head" | "sized" | "chunkSize" | "chunk" | "chunkEnd" | "trailers" | "untilClose" | "ended";

type Fields = {
  length: number | null;
  isChunked: boolean;
  isKept: boolean;
  location: string | null;
  keepAliveMs: number | null;
  encoding: string;
  contentType: string;
};

const LF = 0x0a;
const CR = 0x0d;
const STATUS_LINE = /^HTTP\/\d(?:\.(\d))?[ \t]+([1-9]\d\d)(?!\d)/i;
const FOLD = /\r?\n[ \t]+/g;
const BEGINNING = "HTTP/";

/**
 * Reads one answer of HTTP/1.1 (RFC 9112) as it arrives, however it is cut, and keeps no more of it than its
 * headers. It takes what curl or HAProxy take, for users get that answer too: lines that end with LF alone, folded
 * headers, odd status lines. Nothing is forwarded, so nobody can be misled by an answer that two readers
 * take differently.
 */
export class AnswerReader {
  readonly #events: AnswerEvents;
  readonly #hasBody: boolean;
  #state: State = "head";
  /** The beginning of headers or of a line. */
  #rest: Buffer | null = null;
  /** Bytes of the body, or of its present chunk, that are still to come. */
  #left = 0;
  #isKept = false;

  /** `method`: that of the request; an answer to HEAD has no body. */
  constructor(method: string, events: AnswerEvents) {
    this.#hasBody = method !== "HEAD";
    this.#events = events;
  }

  /** Something of the answer has come. */
  get hasBegun(): boolean {
    return this.#state !== "head" || this.#rest !== null;
  }

  /** @throws ProtocolError or HeadersTooLargeError; nothing may be read after that. */
  push(received: Buffer): void {
    let bytes = received;
    if (this.#rest !== null) {
      bytes = Buffer.concat([this.#rest, received]);
      this.#rest = null;
    }
    let at = 0;
    while (at !== -1 && at < bytes.length) {
      if (this.#state === "ended") throw new ProtocolError("the server sent extra data after the response");
      at = this.#read(bytes, at);
    }
  }

  /** The server has closed the connection. True: that was the end of the answer. @throws ProtocolError */
  close(): boolean {
    const rest = this.#rest;
    // Some end their headers with the connection, for want of an empty line.
    if (this.#state === "head" && rest?.at(-1) === LF) {
      this.#rest = null;
      this.#takeHead(rest.toString("latin1"));
    }
    if (this.#state !== "untilClose") return this.#state === "ended";
    this.#end(false);
    return true;
  }

  /** Where reading goes on; -1: more has to come first. */
  #read(bytes: Buffer, at: number): number {
    switch (this.#state) {
      case "head":
        return this.#readHead(bytes, at);
      case "sized":
      case "chunk":
        return this.#readSized(bytes, at);
      case "chunkSize":
      case "chunkEnd":
      case "trailers":
        return this.#readLine(bytes, at);
      default:
        this.#events.onBody(bytes.subarray(at));
        return bytes.length;
    }
  }

  #readHead(bytes: Buffer, from: number): number {
    // Some servers count the line end after the last body short.
    let at = from;
    while (bytes[at] === CR || bytes[at] === LF) at++;
    if (at === bytes.length) return at;
    const end = endOfHead(bytes, at);
    if (end === -1 || end - at > MAX_HEADER_BYTES) {
      const known = bytes.toString("latin1", at, at + BEGINNING.length).toUpperCase();
      if (!BEGINNING.startsWith(known)) throw notHttp(bytes, at);
      return this.#keep(bytes, at);
    }
    this.#takeHead(bytes.toString("latin1", at, end));
    return end;
  }

  #takeHead(text: string): void {
    const [statusLine = "", ...lines] = text.trimEnd().replaceAll(FOLD, " ").split("\n");
    const match = STATUS_LINE.exec(statusLine);
    if (match === null)
      throw new ProtocolError(`invalid HTTP status line: ${JSON.stringify(statusLine.slice(0, 60))}`);
    const status = Number(match[2]);
    if (status === 101) throw new ProtocolError("unexpected status 101 (Switching Protocols)");
    const fields = fieldsOf(lines, match[1] !== "0");
    // Interim answers precede the final one.
    if (status < 200) return;
    this.#isKept = fields.isKept;
    const { location, encoding, contentType } = fields;
    const isSized = fields.length !== null && !fields.isChunked;
    this.#events.onHead({ status, location, encoding, contentType, isSized }, fields.keepAliveMs);
    if (!this.#hasBody || status === 204 || status === 304) this.#end(this.#isKept);
    else if (fields.isChunked) this.#state = "chunkSize";
    else if (fields.length === null) this.#state = "untilClose";
    else if (fields.length === 0) this.#end(this.#isKept);
    else {
      this.#state = "sized";
      this.#left = fields.length;
    }
  }

  #readSized(bytes: Buffer, at: number): number {
    const end = at + Math.min(this.#left, bytes.length - at);
    this.#left -= end - at;
    this.#events.onBody(bytes.subarray(at, end));
    if (this.#left === 0 && this.#state === "chunk") this.#state = "chunkEnd";
    else if (this.#left === 0) this.#end(this.#isKept);
    return end;
  }

  #readLine(bytes: Buffer, at: number): number {
    const end = bytes.indexOf(LF, at);
    if (end === -1) return this.#keep(bytes, at);
    const line = bytes.toString("latin1", at, bytes[end - 1] === CR && end > at ? end - 1 : end);
    if (this.#state === "chunkSize") this.#takeChunkSize(line);
    else if (this.#state === "chunkEnd") this.#takeChunkEnd(line);
    else if (line === "") this.#end(this.#isKept);
    return end + 1;
  }

  #takeChunkSize(line: string): void {
    const size = /^0*([0-9A-Fa-f]{1,12})[ \t]*(?:;|$)/.exec(line)?.[1];
    if (size === undefined) throw badChunk(line);
    this.#left = Number.parseInt(size, 16);
    this.#state = this.#left === 0 ? "trailers" : "chunk";
  }

  #takeChunkEnd(line: string): void {
    if (line !== "") throw badChunk(line);
    this.#state = "chunkSize";
  }

  #keep(bytes: Buffer, at: number): -1 {
    if (bytes.length - at > MAX_HEADER_BYTES) throw new HeadersTooLargeError(MAX_HEADER_BYTES);
    this.#rest = Buffer.from(bytes.subarray(at));
    return -1;
  }

  #end(isReusable: boolean): void {
    this.#state = "ended";
    this.#events.onEnd(isReusable);
  }
}

/** Behind the empty line that ends the headers; -1: it has not come. */
function endOfHead(bytes: Buffer, from: number): number {
  for (let at = bytes.indexOf(LF, from); at !== -1; at = bytes.indexOf(LF, at + 1)) {
    if (bytes[at + 1] === LF) return at + 2;
    if (bytes[at + 1] === CR && bytes[at + 2] === LF) return at + 3;
  }
  return -1;
}

function fieldsOf(lines: readonly string[], isHttp11: boolean): Fields {
  const fields: Fields = {
    length: null,
    isChunked: false,
    isKept: isHttp11,
    location: null,
    keepAliveMs: null,
    encoding: "",
    contentType: "",
  };
  for (const line of lines) {
    const colon = line.indexOf(":");
    if (colon === -1) throw new ProtocolError(`invalid HTTP header: ${JSON.stringify(line.slice(0, 60))}`);
    takeField(fields, line.slice(0, colon).trimEnd().toLowerCase(), line.slice(colon + 1).trim());
  }
  return fields;
}

function takeField(fields: Fields, name: string, value: string): void {
  switch (name) {
    case "content-length":
      for (const part of value.split(",")) fields.length = lengthOf(part, fields.length);
      return;
    case "transfer-encoding":
      for (const coding of value.toLowerCase().split(/[\s,]+/)) {
        if (coding === "chunked") fields.isChunked = true;
        else if (coding !== "" && coding !== "identity") fields.encoding += `,${coding}`;
      }
      return;
    case "content-encoding":
      // Applied before those of the transfer, whichever header comes first.
      fields.encoding = `${value},${fields.encoding}`;
      return;
    case "content-type":
      fields.contentType = value;
      return;
    case "connection":
      if (/(?:^|[\s,])close(?:$|[\s,])/i.test(value)) fields.isKept = false;
      else if (/(?:^|[\s,])keep-alive(?:$|[\s,])/i.test(value)) fields.isKept = true;
      return;
    case "keep-alive": {
      const seconds = /(?:^|[\s,;])timeout=(\d{1,9})/i.exec(value)?.[1];
      if (seconds !== undefined) fields.keepAliveMs = Number(seconds) * 1_000;
      return;
    }
    case "location":
      fields.location ??= value;
  }
}

/** Said twice is no harm; two lengths are. */
function lengthOf(text: string, known: number | null): number {
  const length = Number(/^\s*\+?(\d+)/.exec(text)?.[1] ?? Number.NaN);
  if (!Number.isSafeInteger(length) || (known !== null && known !== length))
    throw new ProtocolError(
      `invalid Content-Length: ${JSON.stringify(text.slice(0, 60))}${known === null ? "" : ` (an earlier header has ${known})`}`,
    );
  return length;
}

function notHttp(bytes: Buffer, at: number): ProtocolError {
  const shown = JSON.stringify(bytes.toString("latin1", at, Math.min(bytes.length, at + 60)));
  return new ProtocolError(`the response is not HTTP/1.1: it starts with ${shown}`);
}

function badChunk(line: string): ProtocolError {
  return new ProtocolError(`invalid chunked encoding at ${JSON.stringify(line.slice(0, 60))}`);
}
