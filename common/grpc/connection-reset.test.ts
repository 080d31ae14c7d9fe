import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2, createServer } from "node:http2";
import { connect, createServer as createRelay } from "node:net";
import { test } from "node:test";
import { Metadata } from "@grpc/grpc-js";

import { atEnd } from "../../test/support/at-end.js";
import { wasReset, watchForReset } from "./connection-reset.js";

async function listen(t, server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => void server.close());
  return server.address().port;
}

for (const [what, method, isWriting, expected] of [
  ["a closed connection is no reset", "destroy", false, false],
  ["a reset is noticed while the server reads", "resetAndDestroy", false, true],
  ["a reset is noticed although a write gets the error", "resetAndDestroy", true, true],
] as const)
  test(what, async (t) => {
    const server = createServer();
    const port = await listen(t, server);
    let upstream;
    const relay = createRelay((socket) => {
      upstream = connect(port, "127.0.0.1");
      socket
        .on("error", () => undefined)
        .pipe(upstream)
        .pipe(socket);
    });
    const client = connectHttp2(`http://127.0.0.1:${await listen(t, relay)}`);
    atEnd(t, () => client.destroy());
    const request = client.request({ ":method": "POST" });
    const [stream] = await once(server, "stream");
    const metadata = new Metadata();
    watchForReset(metadata, { stream: stream.on("error", () => undefined).resume() });
    stream.respond();
    await once(request, "response");
    await new Promise((resolve) => client.ping(resolve));

    upstream[method]();
    if (isWriting) stream.write("reply");
    await new Promise((resolve) => stream.on("close", resolve));

    assert.equal(wasReset(metadata), expected);
  });
