import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";

import { ConnectRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HeartbeatSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { HeartbeatFilter } from "./heartbeat-filter.js";

function heartbeat(value: MessageInitShape<typeof HeartbeatSchema> = {}): Uint8Array {
  return toBinary(
    ConnectRequestSchema,
    create(ConnectRequestSchema, { message: { case: "heartbeat", value } }),
  );
}

test("a heartbeat is a repeat if only its gauges differ", () => {
  const after = (next: Uint8Array, nowMs = 1): boolean => {
    const filter = new HeartbeatFilter();
    assert.equal(filter.isRepeat(heartbeat(), 0), false);
    return filter.isRepeat(next, nowMs);
  };

  assert.equal(after(heartbeat({ sequence: 2n, cpuPressure: 3, loopDelayP99Ms: 4 })), true);
  assert.equal(after(heartbeat({ selfDoubt: 4 })), false);
  assert.equal(after(heartbeat({ poolWords: {} })), false);
  assert.equal(after(heartbeat({ sequence: 2n }).subarray(0, 3)), false);
  assert.equal(after(heartbeat(), 30_000), false);
});

test("some heartbeats of a flood are forwarded, so that flow control slows it down", () => {
  const filter = new HeartbeatFilter();

  const passed = Array.from({ length: 310 }, () => filter.isRepeat(heartbeat(), 0)).filter((is) => !is);

  assert.equal(passed.length, 10);
});

test("an unchanged heartbeat is forwarded if it has proxies, or is followed by another field", () => {
  for (const request of [heartbeat({ proxies: [{}] }), Buffer.concat([heartbeat(), heartbeat()])]) {
    const filter = new HeartbeatFilter();

    assert.deepEqual([filter.isRepeat(request, 0), filter.isRepeat(request, 1)], [false, false]);
  }
});
