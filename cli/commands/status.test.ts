import assert from "node:assert/strict";
import { test } from "node:test";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logging/logger.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../../test/support/at-end.js";
import { runDuckctl } from "../../test/support/duckctl.js";

test("status shows a row for every proxy of a load balancer", async (t) => {
  const proxies = [
    { target: "e1", state: "converged" },
    { target: "e2", state: "unreachable", error: "It is connected to no coordinator" },
  ];
  const handlers: Partial<ServiceHandlers<typeof ControlService>> = {
    getStatus: async () => ({ balancers: [{ name: "edge", type: "envoy", proxies }] }),
  };
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [bindService(ControlService, handlers as ServiceHandlers<typeof ControlService>)],
    tls: null,
  });
  atEnd(t, () => server.close(0));

  const { out } = await runDuckctl(["-s", server.address, "status"], { width: 300 });

  assert.match(out, /^edge +envoy +e1 +in sync /m);
  assert.match(out, /^edge +envoy +e2 +unreachable .* It is connected to no coordinator$/m);
});
