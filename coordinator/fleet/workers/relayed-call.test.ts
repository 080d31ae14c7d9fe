import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";

import type { CallContext } from "../../../common/grpc/service.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { RelayedCall } from "./relayed-call.js";
import type { ToWorker } from "./words.js";

test("for an agent that does not read, no more is made than a window holds", async () => {
  const words: ToWorker[] = [];
  const call = new RelayedCall(1, { add: (word) => void words.push(word) });
  const flood = async function* () {
    for (let count = 0; count < 1_000; count++) yield {};
  };

  const over = call.run(flood, {} as CallContext, silentLogger);
  await turn();
  assert.equal(words.length, 32);
  call.taken();
  await turn();
  call.gone();
  await over;

  assert.equal(words.length, 64);
});
