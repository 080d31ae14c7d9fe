import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";

import type { CallContext } from "../../../common/grpc/service.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { RelayedCall } from "./relayed-call.js";
import type { ToWorker } from "./worker-protocol.js";

test("no more than one window of messages is produced for an agent that does not read", async () => {
  const sent: ToWorker[] = [];
  const call = new RelayedCall(1, { add: (message) => void sent.push(message) });
  const flood = async function* () {
    for (let count = 0; count < 1_000; count++) yield {};
  };

  const finished = call.run(flood, {} as CallContext, silentLogger);
  await turn();
  assert.equal(sent.length, 32);
  call.taken();
  await turn();
  call.abort();
  await finished;

  assert.equal(sent.length, 64);
});
