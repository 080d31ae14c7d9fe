import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd } from "../../../test/support/at-end.js";
import { startFakeServer } from "../../../test/support/fake-server.js";
import { endpointLoader } from "../endpoint.js";
import { RedisConnection } from "./connection.js";
import { ReplyError } from "./reply-reader.js";

/** Opens a connection to a server that responds to the first command with `response`. */
async function connectTo(t: TestContext, response: string): Promise<RedisConnection> {
  const server = await startFakeServer((socket) =>
    socket.once("data", () => socket.write(response, "latin1")),
  );
  atEnd(t, () => server.stop());
  const load = endpointLoader([], server.addr);
  const connection = new RedisConnection(
    async () => ({ ...(await load()), skipsHandshake: true }),
    () => undefined,
  );
  await connection.open();
  return connection;
}

test("text, binary and streamed commands can be in flight together", async (t) => {
  const connection = await connectTo(t, "$1\r\na\r\n$1\r\n\xff\r\n-ERR no\r\n$-1\r\n$1\r\nc\r\n$1\r\nd\r\n");
  const pieces: unknown[] = [];
  const twoReads = [
    ["GET", "one"],
    ["GET", "two"],
  ];

  const replies = await Promise.all([
    connection.send("GET", ["text"]),
    connection.pipeline(twoReads),
    connection.pipeline(twoReads, (index, piece) => pieces.push([index, String(piece)])),
    connection.send("GET", ["text"]),
  ]);

  assert.deepEqual(replies, ["a", [Buffer.of(0xff), new ReplyError("ERR no")], [null, null], "d"]);
  assert.deepEqual(pieces, [[1, "c"]]);
});

test("an error in a sink fails its pipeline and all later commands", async (t) => {
  const connection = await connectTo(t, "$1\r\na\r\n");

  const failed = connection.pipeline([["DUMP", "key"]], () => assert.fail("the disk is full"));

  await assert.rejects(failed, /the disk is full/);
  await assert.rejects(connection.pipeline([["PING"]]), /the disk is full/);
});

test("a subscription delivers messages beyond the size limit, until the connection fails", async (t) => {
  const message = `*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1000\r\n${"x".repeat(1_000)}\r\n`;
  const confirmation = "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n";
  const connection = await connectTo(t, `${confirmation}${message.repeat(2_000)}garbage`);
  let [messages, confirmations] = [0, 0];

  const ended = connection.subscribe(
    "c",
    () => messages++,
    () => confirmations++,
  );

  await assert.rejects(ended, { kind: "protocol" });
  assert.deepEqual({ messages, confirmations }, { messages: 2_000, confirmations: 1 });
});
