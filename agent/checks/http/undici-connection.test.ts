import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startFakeServer } from "../../../test/support/fake-server.js";
import { until } from "../../../test/support/until.js";
import { UndiciConnection } from "./undici-connection.js";

test("an aborted request reports its phase, and closes the connection", async (t) => {
  const abort = new AbortController();
  const server = await startFakeServer((socket) => socket.on("data", () => abort.abort()));
  atEnd(t, () => server.stop());
  const connection = new UndiciConnection({
    isTls: false,
    version: "auto",
    clock: systemClock,
    onLost: () => assert.fail("the server did not close it"),
    dial: async () => {
      const socket = connect(server.port, "127.0.0.1");
      await once(socket, "connect");
      return { socket, certificateEndMs: null };
    },
  });

  const result = await connection.exchange(
    { method: "GET", path: "/", headers: {}, body: null },
    { isBodyWanted: false, maxBodyBytes: 100 },
    abort.signal,
  );

  assert.deepEqual(result, { kind: "aborted", phase: "waiting", bytesRead: 0 });
  assert.ok(connection.isClosed);
  await until(() => server.sockets.size === 0, "the socket is closed");
});
