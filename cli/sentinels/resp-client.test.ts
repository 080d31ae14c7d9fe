import assert from "node:assert/strict";
import { test } from "node:test";

import { atEnd } from "../../test/support/at-end.js";
import { startFakeServer } from "../../test/support/fake-server.js";
import { sendOnce } from "./resp-client.js";

const FAILURES = [
  ["another protocol", "HTTP/1.1 400 Bad Request\r\n\r\n", /Another kind of server/],
  ["maxclients", "-ERR max number of clients reached\r\n", /raise its maxclients/],
  ["protected mode", "-DENIED Redis is running in protected mode because\r\n", /Give it a password/],
  ["a closed connection", "", /If it uses TLS/],
] as const;

for (const [name, greeting, hint] of FAILURES)
  test(`the hint names the cause: ${name}`, async (t) => {
    const server = await startFakeServer((socket) => socket.resume().end(greeting));
    atEnd(t, () => server.stop());

    const reply = sendOnce("Sentinel", { address: server.addr, tls: false, login: {} }, "INFO");

    await assert.rejects(reply, { code: "COMMAND_FAILED", hint });
  });
