import assert from "node:assert/strict";
import { test } from "node:test";

import { createRequestReader } from "./request-reader.js";

test("inline and RESP commands can be mixed and split at any byte", () => {
  const bytes = Buffer.from(
    "PING\r\n\r\n*2\r\n$4\r\nPING\r\n$4\r\né\r\n\r\n  auth 'a\\' b'  \"\\xc3\\xa9\" ''\n",
  );
  for (let cut = 0; cut <= bytes.length; cut++) {
    const read = createRequestReader();

    const commands = [bytes.subarray(0, cut), bytes.subarray(cut)].flatMap((part) => read(part).commands);

    assert.deepEqual(commands, [["PING"], ["PING", "é\r\n"], ["auth", "a' b", "é", ""]], `cut at ${cut}`);
  }
});

test("unbalanced quotes and endless lines are protocol errors", () => {
  const problems = ['ping "a\r\n', "ping 'a'b\r\n", "a".repeat(70_000)].map(
    (text) => createRequestReader()(Buffer.from(text)).problem,
  );

  assert.deepEqual(problems, [
    "unbalanced quotes in request",
    "unbalanced quotes in request",
    "too big inline request",
  ]);
});

test("an array header that continues with thousands of line feeds is not copied for each of them", (t) => {
  const concat = t.mock.method(Buffer, "concat").mock;
  const read = createRequestReader();

  assert.equal(read(Buffer.from(`*${"\n".repeat(5_000)}`)).problem, null);
  assert.match(read(Buffer.from("\r\n")).problem ?? "", /not valid Redis protocol/);

  assert.equal(concat.callCount(), 1);
});
