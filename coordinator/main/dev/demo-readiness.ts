import { setTimeout as delay } from "node:timers/promises";

import { createGrpcClient } from "../../../common/grpc/client.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { REDIS_CLUSTER } from "./example.js";

export type RedisReadiness = {
  /** The primary's address. Empty if there is none. */
  readonly primary: string;
  /** Killing the primary now would cause an automatic failover. */
  readonly isReady: boolean;
};

const POLL_MS = 250;

/**
 * Polls the failover checklist of the demo's Redis cluster until it passes, or for `limitMs` milliseconds.
 * @throws ClusterduckError when the coordinator stops meanwhile.
 */
export async function waitForFailoverReadiness(address: string, limitMs: number): Promise<RedisReadiness> {
  const client = createGrpcClient(ControlService, address);
  const deadlineMs = performance.now() + limitMs;
  try {
    for (;;) {
      const { primary, isReady } = await client.call.checkFailover({ cluster: REDIS_CLUSTER });
      if (isReady || performance.now() >= deadlineMs) return { primary, isReady };
      await delay(POLL_MS);
    }
  } finally {
    client.close();
  }
}
