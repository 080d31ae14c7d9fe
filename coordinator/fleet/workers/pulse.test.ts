import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";

import { ConnectRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HeartbeatSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { Pulse } from "./pulse.js";

function beat(value: MessageInitShape<typeof HeartbeatSchema> = {}): Uint8Array {
  return toBinary(
    ConnectRequestSchema,
    create(ConnectRequestSchema, { message: { case: "heartbeat", value } }),
  );
}

test("a heartbeat is a repeat when only what it measures differs", () => {
  const after = (next: Uint8Array, nowMs = 1): boolean => {
    const pulse = new Pulse();
    assert.equal(pulse.isRepeat(beat(), 0), false);
    return pulse.isRepeat(next, nowMs);
  };

  assert.equal(after(beat({ sequence: 2n, cpuPressure: 3, loopDelayP99Ms: 4 })), true);
  assert.equal(after(beat({ selfDoubt: 4 })), false);
  assert.equal(after(beat({ poolWords: {} })), false);
  assert.equal(after(beat({ sequence: 2n }).subarray(0, 3)), false);
  assert.equal(after(beat(), 30_000), false);
});

test("of a flood of heartbeats some are passed on, so that flow control slows it down", () => {
  const pulse = new Pulse();

  const passed = Array.from({ length: 310 }, () => pulse.isRepeat(beat(), 0)).filter((is) => !is);

  assert.equal(passed.length, 10);
});
