import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { CallContext } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ControlHandlers } from "../context.js";
import { withReadBarriers } from "./read-barrier.js";

test("only a query that does not accept stale data waits for the read barrier", async () => {
  const { listNodes, getStatus } = ControlService.method;
  const call = {} as CallContext;
  const handlers = withReadBarriers<ControlHandlers<"listNodes" | "getStatus">>(
    { readBarrier: () => Promise.reject(new Error("no leader")) },
    { listNodes: async () => ({}), getStatus: async () => ({}) },
  );

  await assert.rejects(async () => handlers.listNodes(create(listNodes.input), call), /no leader/);
  assert.deepEqual(await handlers.listNodes(create(listNodes.input, { isStale: true }), call), {});
  assert.deepEqual(await handlers.getStatus(create(getStatus.input), call), {});
});
