import assert from "node:assert/strict";
import { test } from "node:test";
import { ConnectionError } from "./connection-error.js";
import { encodePipeline, encodeRequest } from "./encode-command.js";
import { MAX_REPLY_BYTES, ReplyError, ReplyReader } from "./reply-reader.js";
import type { BinaryReply, BulkMode, RedisReply } from "./reply-reader.js";
import { fc, runs } from "../../../test/support/properties.js";

function read(chunks: readonly Buffer[]): readonly BinaryReply[] {
  const replies: BinaryReply[] = [];
  const reader = new ReplyReader((reply) => replies.push(reply));
  const shared = Buffer.alloc(MAX_REPLY_BYTES);
  for (const chunk of chunks) {
    // Like a socket with a shared read buffer: the next chunk overwrites this one.
    chunk.copy(shared);
    reader.push(shared.subarray(0, chunk.length));
    shared.fill(0x78, 0, chunk.length);
  }
  return replies;
}

function problemWith(chunks: readonly Buffer[]): string {
  try {
    read(chunks);
  } catch (thrown) {
    assert.ok(thrown instanceof ConnectionError);
    return `${thrown.kind}: ${thrown.message}`;
  }
  return "none";
}

/** Splits the bytes at the offsets in `cuts`. */
function split(bytes: Buffer, cuts: readonly number[]): readonly Buffer[] {
  const bounds = [...new Set([0, ...cuts.map((at) => at % (bytes.length + 1)), bytes.length])];
  bounds.sort((a, b) => a - b);
  return bounds.slice(1).map((end, index) => bytes.subarray(bounds[index], end));
}

/** A reply as a server writes it. */
function encode(reply: RedisReply): string {
  if (reply === null) return "$-1\r\n";
  if (typeof reply === "number") return `:${reply}\r\n`;
  if (typeof reply === "string") return `$${Buffer.byteLength(reply)}\r\n${reply}\r\n`;
  if (reply instanceof ReplyError) return `-${reply.message}\r\n`;
  return `*${reply.length}\r\n${reply.map(encode).join("")}`;
}

const { reply: anyReply } = fc.letrec<{ reply: RedisReply }>((tie) => ({
  reply: fc.oneof(
    { maxDepth: 3 },
    fc.constant(null),
    fc.integer(),
    fc.string({ unit: "binary" }),
    fc.constantFrom("", "\r\n", "$5\r\nhe"),
    fc.constantFrom("LOADING", "ERR *9999999").map((text) => new ReplyError(text)),
    fc.array(tie("reply"), { maxLength: 4 }),
  ),
}));
const anyCuts = fc.array(fc.nat(), { maxLength: 12 });

test("replies are parsed correctly however they are split into chunks", () => {
  fc.assert(
    fc.property(fc.array(anyReply, { maxLength: 5 }), anyCuts, (replies, cuts) => {
      assert.deepEqual(read(split(Buffer.from(replies.map(encode).join("")), cuts)), replies);
    }),
  );
});

test("a simple string is parsed as a string, and null bulk strings and null arrays as null", () => {
  assert.deepEqual(read([Buffer.from("+PONG\r\n$-1\r\n*-1\r\n*0\r\n:-7\r\n")]), ["PONG", null, null, [], -7]);
});

test("arbitrary input is either parsed or rejected with a ConnectionError", () => {
  const bytes = fc.oneof(
    fc.uint8Array(),
    fc
      .string({ unit: fc.constantFrom("*", "$", ":", "+", "-", "1", "9", "\r\n", "x") })
      .map((text) => Buffer.from(text)),
  );
  fc.assert(
    fc.property(bytes, anyCuts, (garbage, cuts) => {
      assert.match(problemWith(split(Buffer.from(garbage), cuts)), /^(none|protocol|tooLarge)/);
    }),
  );
});

test("huge arrays, deep nesting and other protocols are rejected however they are split", () => {
  const bad = {
    "+OK\r\n*2\r\n*30000000\r\n": /^protocol: .*million elements/,
    ["*1\r\n".repeat(100)]: /^protocol: .*deep/,
    "HTTP/1.1 400 Bad Request\r\n": /^protocol: .*"H/,
    "$abc\r\n": /^protocol/,
    "\n": /^protocol/,
    "$2\r\nlong\r\n": /^protocol: .*length/,
    "+OK\rx": /^protocol/,
    ["+".padEnd(70_000, "x")]: /^protocol: .*a line is too long/,
    "$999999999\r\n": /^tooLarge/,
  };
  for (const [text, expected] of Object.entries(bad)) {
    fc.assert(
      fc.property(anyCuts, (cuts) => {
        assert.match(problemWith(split(Buffer.from(text), cuts)), expected);
      }),
      runs(20),
    );
  }
});

test("replies beyond the size limit are rejected, and resetLimit restarts the count", () => {
  const reader = new ReplyReader(() => undefined);
  const full = Buffer.from("+OK\r\n".repeat(Math.floor(MAX_REPLY_BYTES / 5)));

  reader.push(full);
  reader.resetLimit();
  reader.push(full);

  assert.throws(() => reader.push(full), { name: "ConnectionError", kind: "tooLarge" });
});

test("binary and streamed values are the same wherever the input is split", () => {
  const value = Buffer.from("\xff\r\n\0", "latin1");
  const input = Buffer.from(
    "+OK\r\n*3\r\n$4\r\n\xff\r\n\0\r\n*0\r\n*1\r\n:-2\r\n$-1\r\n-ERR no\r\n",
    "latin1",
  );
  for (let size = 1; size <= input.length; size++)
    for (const isStreamed of [false, true]) {
      const replies: BinaryReply[] = [];
      const streamed = Buffer.alloc(value.length);
      const mode: BulkMode = isStreamed ? (piece, offset) => piece.copy(streamed, offset) : "binary";
      const reader = new ReplyReader(
        (reply) => replies.push(reply),
        Infinity,
        () => mode,
      );

      for (let at = 0; at < input.length; at += size) reader.push(input.subarray(at, at + size));

      assert.deepEqual(replies, [
        "OK",
        [isStreamed ? null : value, [], [-2]],
        null,
        new ReplyError("ERR no"),
      ]);
      assert.equal(streamed.equals(value), isStreamed);
    }
});

test("a reader without a size limit accepts arrays and values of any size", () => {
  const lengths: number[] = [];
  const sink: BulkMode = (_piece, _offset, length) => lengths.push(length);

  new ReplyReader(
    () => undefined,
    Infinity,
    () => sink,
  ).push(Buffer.from("*30000000\r\n$9000000000\r\nab"));

  assert.deepEqual(lengths, [9e9]);
});

test("a pipeline is encoded byte for byte, with short and long binary arguments", () => {
  const [short, long] = [Buffer.of(0xff, 0), Buffer.alloc(5_000, 0xfe)];

  const bytes = Buffer.concat(
    encodePipeline([
      ["SET", short, long],
      ["SELECT", 3],
    ]),
  );

  assert.equal(
    bytes.toString("latin1"),
    `*3\r\n$3\r\nSET\r\n$2\r\n\xff\0\r\n$5000\r\n${"\xfe".repeat(5_000)}\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n`,
  );
});

test("a command is encoded with the length of each argument in bytes", () => {
  assert.equal(encodeRequest("SET", ["ключ", ""]).toString(), "*3\r\n$3\r\nSET\r\n$8\r\nключ\r\n$0\r\n\r\n");
});
