import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { PoolOrdersSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { decodePoolOrders } from "../../modules/pools/wire.js";

test("an order whose id or cluster would escape the servers' directory is refused", () => {
  for (const odd of [{ id: "/../../../etc/docker/daemon" }, { cluster: "../x" }, { id: "\0" }]) {
    const orders = create(PoolOrdersSchema, {
      servers: [{ id: "7", cluster: "cache", command: "redis", ...odd }],
    });

    assert.throws(() => decodePoolOrders(orders), { code: "INVALID_ARGUMENT" });
  }
});
