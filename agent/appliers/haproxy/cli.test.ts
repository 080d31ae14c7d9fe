import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { queryHaproxy } from "./cli.js";

test("a socket with a full backlog is waited for, and each command arrives once", async (t) => {
  const path = join(await temporaryFolder(t), "s.sock");
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.pipe(socket);
  });
  await once(server.listen({ path, backlog: 1 }), "listening");
  atEnd(t, () => server.close());
  const lines = ["a", "b", "c", "d", "e"];

  const responses = await Promise.all(lines.map((line) => queryHaproxy(path, line)));

  assert.deepEqual([responses.map((text) => text.trim()), connections], [lines, lines.length]);
});
