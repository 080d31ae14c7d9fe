import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";

import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { Health } from "../../proto/gen/grpc/health/v1/health_pb.js";
import { silentLogger } from "../logging/logger.js";
import { createGrpcClient } from "./client.js";
import { createGrpcServer } from "./server.js";
import { bindService } from "./service.js";

const AGENTS = bindService(AgentService, { connect: async function* () {} });

test("the standard health service knows the server and each of its services", async (t) => {
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [AGENTS],
  });
  t.after(() => server.close(0));
  const client = createGrpcClient(Health, server.address);
  t.after(() => client.close());
  const { call } = client;

  const { statuses } = await call.list({});
  const watched: number[] = [];
  for (const service of ["clusterduck.v1.AgentService", "shop.Orders"])
    for await (const { status } of call.watch({ service })) {
      watched.push(status);
      break;
    }

  assert.deepEqual(Object.keys(statuses).sort(), ["", "clusterduck.v1.AgentService"]);
  assert.deepEqual(watched, [1, 3]);
  await assert.rejects(call.check({ service: "shop.Orders" }), { code: "NOT_FOUND" });
});

test("a third-party client gets the standard encoding of SERVING", async (t) => {
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [AGENTS],
  });
  t.after(() => server.close(0));
  const client = new Client(server.address, credentials.createInsecure());
  t.after(() => client.close());
  const asIs = (bytes: Buffer): Buffer => bytes;

  const answer = await new Promise((resolve, reject) => {
    client.makeUnaryRequest("/grpc.health.v1.Health/Check", asIs, asIs, Buffer.alloc(0), (error, bytes) => {
      if (error === null) resolve(bytes);
      else reject(error);
    });
  });

  assert.deepEqual(answer, Buffer.from([0x08, 1]));
});
