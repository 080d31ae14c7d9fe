/** Cancels a busy call as soon as the server has refused another call on the same connection. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import { createGrpcClient } from "../../common/grpc/client.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";

const ROUNDS = 50;

let calls = 0;
const server = createServer().listen(0, "127.0.0.1");
server.on("stream", (stream) => {
  stream.on("error", () => undefined).resume();
  if (calls++ % 2 === 1) stream.respond({ "grpc-status": "7" }, { endStream: true });
});
await once(server, "listening");
const client = createGrpcClient(AgentService, `127.0.0.1:${(server.address() as AddressInfo).port}`);

/** Keeps a write scheduled. Without one, Node.js itself postpones a cancellation in the callback of a frame. */
async function* requests() {
  for (;;) yield turn({});
}

const firstResponse = (signal?: AbortSignal) =>
  client.call.connect(requests(), { signal })[Symbol.asyncIterator]().next();

for (let round = 0; round < ROUNDS; round++) {
  const cancel = new AbortController();
  const busy = assert.rejects(firstResponse(cancel.signal), { code: "STOPPING" });
  await assert.rejects(firstResponse(), /PERMISSION_DENIED/);
  cancel.abort();
  await busy;
}
client.close();
server.close();
