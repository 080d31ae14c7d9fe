/** The clients of the soak test. Each visit opens a new connection, to the next of the endpoints. */
import { once } from "node:events";
import { get } from "node:http";
import type { IncomingMessage } from "node:http";
import { finished } from "node:stream/promises";
import { Redis } from "ioredis";
import type { RedisOptions } from "ioredis";

import { createGrpcClient } from "../../../common/grpc/client.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { REDIS_CLUSTER } from "./fleet-tier.js";
import type { FleetTier } from "./fleet-tier.js";

const TIMEOUT_MS = 5_000;

/** Returns one visit per kind of client. Visits fail during a failover or a leader change. */
export function reconnectingClients({
  coordinators: { members },
  ports,
}: FleetTier): Readonly<Record<string, () => Promise<void>>> {
  const urls = [
    ...members.flatMap(({ http }) => [`http://${http}/api/v1/status`, `http://${http}/metrics`]),
    ...ports.discovery.map((port) => `http://127.0.0.1:${port}/v1/clusters/web/nodes`),
  ];
  return {
    // ioredis also subscribes to the Sentinel's announcements.
    "Sentinel clients": inTurns(ports.sentinels, (port) =>
      writeKey({ name: REDIS_CLUSTER, sentinels: [{ host: "127.0.0.1", port }], failoverDetector: true }),
    ),
    "HAProxy clients": () => writeKey({ host: "127.0.0.1", port: ports.redisProxy }),
    "HTTP clients": inTurns(urls, read),
    "gRPC clients": inTurns(members, async ({ grpc }) => {
      const client = createGrpcClient(ControlService, grpc);
      await client.call.listAgents({}, { timeoutMs: TIMEOUT_MS }).finally(() => client.close());
    }),
  };
}

function inTurns<Target>(
  targets: readonly Target[],
  visit: (target: Target) => Promise<void>,
): () => Promise<void> {
  let count = 0;
  return () => visit(targets[count++ % targets.length] as Target);
}

async function writeKey(options: Omit<RedisOptions, "replyMapping">): Promise<void> {
  const noRetries = { retryStrategy: () => null, sentinelRetryStrategy: () => null, maxRetriesPerRequest: 0 };
  const client = new Redis({ ...options, ...noRetries, commandTimeout: TIMEOUT_MS, updateSentinels: false });
  client.on("error", () => undefined);
  await client.incr("visits").finally(() => client.disconnect());
}

async function read(url: string): Promise<void> {
  const request = get(url, { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  await finished(response.resume());
  if (response.statusCode !== 200) throw new Error(`GET ${url} returned ${response.statusCode}`);
}
