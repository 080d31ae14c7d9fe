import assert from "node:assert/strict";
import { test } from "node:test";

import { machineReplica } from "../../../test/support/machine-replica.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { FEATURE_LEVEL } from "../features.js";

test("late commands for a pool server that is gone are refused, and do not bring it back", async () => {
  const replica = machineReplica(new VirtualClock());
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" }, "leader");

  for (const command of [
    { type: "noteServer", id: "7", addr: "10.0.0.1:1" },
    { type: "missServer", id: "7", reason: "" },
    { type: "stopServer", id: "7", reason: "", isFailure: false },
  ] as const) {
    const { result } = await replica.propose(command, "leader");
    assert.deepEqual(result, {
      isAccepted: false,
      code: "CONFLICT",
      message: "Server 7 is no longer needed",
    });
  }
  assert.equal(replica.state.poolServers.size, 0);
});
