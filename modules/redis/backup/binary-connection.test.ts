import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startFakeServer } from "../../../test/support/fake-server.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { BinaryConnection } from "./binary-connection.js";

test("a server that stops responding fails the command in flight and all later ones", async (t) => {
  const clock = new VirtualClock();
  t.mock.method(systemClock, "deadline", (ms: number, callback: () => void) => clock.after(ms, callback));
  const server = await startFakeServer((socket) =>
    socket.on("data", (bytes) => {
      // Only the commands of the handshake get a reply.
      if (!bytes.includes("DUMP")) socket.write("+OK\r\n".repeat(String(bytes).match(/^\*/gm)?.length ?? 0));
    }),
  );
  atEnd(t, () => server.stop());

  await BinaryConnection.use(server.addr, [], async (connection) => {
    const failed = assert.rejects(connection.call("DUMP", "key"), /the server stopped responding/);
    await clock.advance(600_000);

    await failed;
    await assert.rejects(connection.call("PING"), /the server stopped responding/);
  });
});
