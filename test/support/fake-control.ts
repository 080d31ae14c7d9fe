import type { TestContext } from "node:test";

import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logging/logger.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "./at-end.js";

type Handlers = ServiceHandlers<typeof ControlService>;

/** Serves the control API for duckctl, and returns its address. Methods without a handler get an empty response. */
export async function startFakeControl(t: TestContext, handlers: Partial<Handlers>): Promise<string> {
  const empty = Object.fromEntries(
    Object.keys(ControlService.method).map((name) => [name, async () => ({})]),
  );
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [bindService(ControlService, { ...empty, ...handlers } as Handlers)],
  });
  atEnd(t, () => server.close(0));
  return server.address;
}
