import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";

export type BinaryReply = Buffer | string | number | null | ReplyError | readonly BinaryReply[];

/** Receives the part at `offset` of a bulk string of `length` bytes. It must copy what it keeps. */
export type PieceSink = (piece: Buffer, offset: number, length: number) => void;

const LF = 0x0a;
const CRLF_BYTES = 2;
const LINE_CHARS_MAX = 64 * 1024;

/** An incremental RESP2 parser for binary data. Unlike `ReplyReader`, it can pass a value on without holding it. */
export class BinaryReader {
  /** While set, bulk strings go to the sink, and their reply is null. */
  sink: PieceSink | null = null;
  readonly #onReply: (reply: BinaryReply) => void;
  readonly #arrays: { readonly items: BinaryReply[]; readonly length: number }[] = [];
  #line = "";
  #bulk: { readonly length: number; readonly content: Buffer | null; offset: number } | null = null;

  constructor(onReply: (reply: BinaryReply) => void) {
    this.#onReply = onReply;
  }

  /** The caller may reuse `chunk` afterwards. @throws ConnectionError, or what the sink throws. */
  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      const bulk = this.#bulk;
      if (bulk === null) {
        at = this.#readLine(chunk, at);
        continue;
      }
      const { length, content, offset } = bulk;
      const end = Math.min(chunk.length, at + length - offset);
      if (end > at && content !== null) chunk.copy(content, offset, at, end);
      else if (end > at) this.sink?.(chunk.subarray(at, end), offset, length);
      const taken = Math.min(chunk.length - at, length + CRLF_BYTES - offset);
      at += taken;
      bulk.offset += taken;
      if (bulk.offset < length + CRLF_BYTES) return;
      this.#bulk = null;
      this.#emit(content);
    }
  }

  #readLine(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(LF, at);
    const line = this.#line + chunk.toString("latin1", at, end === -1 ? chunk.length : end);
    if (line.length > LINE_CHARS_MAX) throw invalidLine(line);
    this.#line = end === -1 ? line : "";
    if (end === -1) return chunk.length;
    const [type, text] = [line.charAt(0), line.slice(1, -1)];
    const length = Number(text);
    if (type === "+") this.#emit(text);
    else if (type === "-") this.#emit(new ReplyError(text));
    else if (text === "" || !Number.isInteger(length) || !":$*".includes(type)) throw invalidLine(line);
    else if (type === ":") this.#emit(length);
    else if (length < 0) this.#emit(null);
    else if (type === "$")
      this.#bulk = { length, content: this.sink === null ? Buffer.allocUnsafe(length) : null, offset: 0 };
    else if (length === 0) this.#emit([]);
    else this.#arrays.push({ items: [], length });
    return end + 1;
  }

  #emit(value: BinaryReply): void {
    const array = this.#arrays.at(-1);
    if (array === undefined) return this.#onReply(value);
    if (array.items.push(value) < array.length) return;
    this.#arrays.pop();
    this.#emit(array.items);
  }
}

function invalidLine(line: string): ConnectionError {
  const excerpt = JSON.stringify(line.slice(0, 60));
  return new ConnectionError("protocol", `the response is not valid Redis protocol (RESP): ${excerpt}`);
}
