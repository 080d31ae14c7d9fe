import assert from "node:assert/strict";
import { test } from "node:test";

import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { BinaryReader } from "./binary-reader.js";
import type { BinaryReply } from "./binary-reader.js";

const VALUE = Buffer.from("\xff\r\n\0", "latin1");
const INPUT = Buffer.from("+OK\r\n*3\r\n$4\r\n\xff\r\n\0\r\n*0\r\n*1\r\n:-2\r\n$-1\r\n-ERR no\r\n", "latin1");

test("replies and streamed values are the same wherever the input is split", () => {
  for (let size = 1; size <= INPUT.length; size++)
    for (const isStreamed of [false, true]) {
      const replies: BinaryReply[] = [];
      const streamed = Buffer.alloc(VALUE.length);
      const reader = new BinaryReader((reply) => replies.push(reply));
      if (isStreamed) reader.sink = (piece, offset) => piece.copy(streamed, offset);

      for (let at = 0; at < INPUT.length; at += size) reader.push(INPUT.subarray(at, at + size));

      assert.deepEqual(replies, [
        "OK",
        [isStreamed ? null : VALUE, [], [-2]],
        null,
        new ReplyError("ERR no"),
      ]);
      assert.equal(streamed.equals(VALUE), isStreamed);
    }
});

test("other protocols are rejected", () => {
  for (const text of ["HTTP/1.1 400\r\n", "$x\r\n", "\n", "+".repeat(70_000)])
    assert.throws(
      () => new BinaryReader(() => undefined).push(Buffer.from(text)),
      /not valid Redis protocol/,
    );
});
