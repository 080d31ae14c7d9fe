import { MAX_HEADER_BYTES } from "./connection.js";
import type { HttpResponseHead } from "./exchange.js";
import { HeadersTooLargeError, ProtocolError } from "./http-errors.js";

export type HttpResponseEvents = {
  /** `keepAliveMs` is the server's idle timeout from the Keep-Alive header, or null if it sent none. */
  onHead(head: HttpResponseHead, keepAliveMs: number | null): void;
  onBody(bytes: Buffer): void;
  /** `isReusable`: another request may follow on this connection. */
  onEnd(isReusable: boolean): void;
};

type State = "head" | "sized" | "chunkSize" | "chunk" | "chunkEnd" | "trailers" | "untilClose" | "ended";

type HeaderFields = {
  length: number | null;
  isChunked: boolean;
  isKeepAlive: boolean;
  location: string | null;
  keepAliveMs: number | null;
  encoding: string;
  contentType: string;
};

const LF = 0x0a;
const CR = 0x0d;
const STATUS_LINE = /^HTTP\/\d(?:\.(\d))?[ \t]+([1-9]\d\d)(?!\d)/i;
const FOLDED_LINE = /\r?\n[ \t]+/g;
const HTTP_PREFIX = "HTTP/";

/**
 * A streaming parser for one HTTP/1.1 response (RFC 9112). It never buffers the body. It is as lenient as curl and
 * HAProxy, because real clients accept the same response: bare LF line endings, folded headers, odd status lines.
 * Nothing is forwarded, so this leniency does not allow response smuggling.
 */
export class HttpResponseParser {
  readonly #events: HttpResponseEvents;
  readonly #hasBody: boolean;
  #state: State = "head";
  /** Incomplete headers or an incomplete line, kept until more data arrives. */
  #buffered: Buffer | null = null;
  /** Bytes still expected of the body or of the current chunk. */
  #remainingBytes = 0;
  #isKeepAlive = false;

  /** `method` is the request's method. A response to HEAD has no body. */
  constructor(method: string, events: HttpResponseEvents) {
    this.#hasBody = method !== "HEAD";
    this.#events = events;
  }

  get hasStarted(): boolean {
    return this.#state !== "head" || this.#buffered !== null;
  }

  /** Parses the next bytes. @throws ProtocolError or HeadersTooLargeError, after which the parser is unusable. */
  push(received: Buffer): void {
    let bytes = received;
    if (this.#buffered !== null) {
      bytes = Buffer.concat([this.#buffered, received]);
      this.#buffered = null;
    }
    let at = 0;
    while (at !== -1 && at < bytes.length) {
      if (this.#state === "ended") throw new ProtocolError("the server sent extra data after the response");
      at = this.#read(bytes, at);
    }
  }

  /** Call when the server closes the connection. Returns whether the response is complete. @throws ProtocolError */
  close(): boolean {
    const buffered = this.#buffered;
    // Some servers close the connection without sending the empty line after the headers.
    if (this.#state === "head" && buffered?.at(-1) === LF) {
      this.#buffered = null;
      this.#parseHead(buffered.toString("latin1"));
    }
    if (this.#state !== "untilClose") return this.#state === "ended";
    this.#end(false);
    return true;
  }

  /** Parses one element. Returns the offset at which to continue, or -1 if more data is needed. */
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
    // Some servers send a line ending after the previous body that Content-Length did not count.
    let at = from;
    while (bytes[at] === CR || bytes[at] === LF) at++;
    if (at === bytes.length) return at;
    const end = endOfHead(bytes, at);
    if (end === -1 || end - at > MAX_HEADER_BYTES) {
      const known = bytes.toString("latin1", at, at + HTTP_PREFIX.length).toUpperCase();
      if (!HTTP_PREFIX.startsWith(known)) throw notHttp(bytes, at);
      return this.#bufferRest(bytes, at);
    }
    this.#parseHead(bytes.toString("latin1", at, end));
    return end;
  }

  #parseHead(text: string): void {
    const lines = text.trimEnd().replace(FOLDED_LINE, " ").split("\n");
    const statusLine = lines.shift() ?? "";
    const match = STATUS_LINE.exec(statusLine);
    if (match === null)
      throw new ProtocolError(`invalid HTTP status line: ${JSON.stringify(statusLine.slice(0, 60))}`);
    const status = Number(match[2]);
    if (status === 101) throw new ProtocolError("unexpected status 101 (Switching Protocols)");
    const fields = fieldsOf(lines, match[1] !== "0");
    // Skip interim (1xx) responses.
    if (status < 200) return;
    this.#isKeepAlive = fields.isKeepAlive;
    const { location, encoding, contentType } = fields;
    const hasLength = fields.length !== null && !fields.isChunked;
    this.#events.onHead({ status, location, encoding, contentType, hasLength }, fields.keepAliveMs);
    if (!this.#hasBody || status === 204 || status === 304) this.#end(this.#isKeepAlive);
    else if (fields.isChunked) this.#state = "chunkSize";
    else if (fields.length === null) this.#state = "untilClose";
    else if (fields.length === 0) this.#end(this.#isKeepAlive);
    else {
      this.#state = "sized";
      this.#remainingBytes = fields.length;
    }
  }

  #readSized(bytes: Buffer, at: number): number {
    const end = at + Math.min(this.#remainingBytes, bytes.length - at);
    this.#remainingBytes -= end - at;
    this.#events.onBody(bytes.subarray(at, end));
    if (this.#remainingBytes === 0 && this.#state === "chunk") this.#state = "chunkEnd";
    else if (this.#remainingBytes === 0) this.#end(this.#isKeepAlive);
    return end;
  }

  #readLine(bytes: Buffer, at: number): number {
    const end = bytes.indexOf(LF, at);
    if (end === -1) return this.#bufferRest(bytes, at);
    const line = bytes.toString("latin1", at, bytes[end - 1] === CR && end > at ? end - 1 : end);
    if (this.#state === "chunkSize") this.#parseChunkSize(line);
    else if (this.#state === "chunkEnd") this.#parseChunkEnd(line);
    else if (line === "") this.#end(this.#isKeepAlive);
    return end + 1;
  }

  #parseChunkSize(line: string): void {
    const size = /^0*([0-9A-Fa-f]{1,12})[ \t]*(?:;|$)/.exec(line)?.[1];
    if (size === undefined) throw badChunk(line);
    this.#remainingBytes = Number.parseInt(size, 16);
    this.#state = this.#remainingBytes === 0 ? "trailers" : "chunk";
  }

  #parseChunkEnd(line: string): void {
    if (line !== "") throw badChunk(line);
    this.#state = "chunkSize";
  }

  #bufferRest(bytes: Buffer, at: number): -1 {
    if (bytes.length - at > MAX_HEADER_BYTES) throw new HeadersTooLargeError(MAX_HEADER_BYTES);
    this.#buffered = Buffer.from(bytes.subarray(at));
    return -1;
  }

  #end(isReusable: boolean): void {
    this.#state = "ended";
    this.#events.onEnd(isReusable);
  }
}

/** The offset after the empty line that ends the headers, or -1 if it has not arrived. */
function endOfHead(bytes: Buffer, from: number): number {
  for (let at = from; at < bytes.length; at++) {
    if (bytes[at] !== LF) continue;
    if (bytes[at + 1] === LF) return at + 2;
    if (bytes[at + 1] === CR && bytes[at + 2] === LF) return at + 3;
  }
  return -1;
}

function fieldsOf(lines: readonly string[], isHttp11: boolean): HeaderFields {
  const fields: HeaderFields = {
    length: null,
    isChunked: false,
    isKeepAlive: isHttp11,
    location: null,
    keepAliveMs: null,
    encoding: "",
    contentType: "",
  };
  for (const line of lines) {
    const colon = line.indexOf(":");
    if (colon === -1) throw new ProtocolError(`invalid HTTP header: ${JSON.stringify(line.slice(0, 60))}`);
    applyHeader(fields, line.slice(0, colon).trimEnd().toLowerCase(), line.slice(colon + 1).trim());
  }
  return fields;
}

function applyHeader(fields: HeaderFields, name: string, value: string): void {
  switch (name) {
    case "content-length":
      for (const part of value.includes(",") ? value.split(",") : [value])
        fields.length = parseContentLength(part, fields.length);
      return;
    case "transfer-encoding":
      for (const coding of value.toLowerCase().split(/[\s,]+/)) {
        if (coding === "chunked") fields.isChunked = true;
        else if (coding !== "" && coding !== "identity") fields.encoding += `,${coding}`;
      }
      return;
    case "content-encoding":
      // The server applies content codings before transfer codings, whichever header comes first.
      fields.encoding = `${value},${fields.encoding}`;
      return;
    case "content-type":
      fields.contentType = value;
      return;
    case "connection":
      if (/(?:^|[\s,])close(?:$|[\s,])/i.test(value)) fields.isKeepAlive = false;
      else if (/(?:^|[\s,])keep-alive(?:$|[\s,])/i.test(value)) fields.isKeepAlive = true;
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

/** A repeated Content-Length is accepted only if the values are equal. */
function parseContentLength(text: string, known: number | null): number {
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
