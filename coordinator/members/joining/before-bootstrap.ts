import type { Clock } from "../../../common/async/clock.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { ClusterduckError } from "../../../common/errors.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import { bindService } from "../../../common/grpc/service.js";
import type { BoundService, ServiceHandlers } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { coordinatorIdOf } from "../../log/raft-id.js";
import { dataLostRefusal, refusalError } from "./bootstrap-protocol.js";
import { assertCertifiedAs } from "../identity.js";

/** Members retry an unreachable peer at least once per second. */
const LISTEN_MS = 2_500;

/**
 * A coordinator with an empty data directory may be a member that lost it. Its former peers would still send it Raft
 * messages, so it listens for those before it creates a new tier.
 * @throws ClusterduckError CONFLICT if one arrives; LISTEN_FAILED.
 */
export async function assertNotFormerMember(options: {
  readonly id: string;
  readonly listen: ListenConfig;
  readonly tls: TlsSource | null;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}): Promise<void> {
  const { id, listen, tls, clock, logger, signal } = options;
  const contacted = new AbortController();
  const callers: { from: string; clusterId: string }[] = [];
  const service = bindService(
    RaftService,
    {
      exchange: async function* (requests, { identity }) {
        for await (const { envelope } of requests) {
          if (envelope === undefined) break;
          const from = coordinatorIdOf(envelope.from);
          assertCertifiedAs(from, identity);
          if (coordinatorIdOf(envelope.to) === id && envelope.clusterId !== "" && from !== id) {
            callers.push({ from, clusterId: envelope.clusterId });
            contacted.abort();
          }
          break;
        }
        throw notReadyError(id);
      },
      installSnapshot: async function* () {
        throw notReadyError(id);
      },
    },
    ["member"],
  );
  const server = await createGrpcServer({
    listen,
    logger: logger.child("raft"),
    services: [service, bootstrapTierService(id)],
    tls,
    hasSocket: true,
  });
  try {
    await clock.sleep(LISTEN_MS, AbortSignal.any([contacted.signal, signal]));
  } finally {
    await server.close(0);
  }
  const [caller] = callers;
  if (caller !== undefined) throw refusalError(dataLostRefusal(id, caller.clusterId, caller.from));
  if (signal.aborted) throw new ClusterduckError("STOPPING", "Stopped before bootstrap finished");
}

type BootstrapHandlers = Partial<Pick<ServiceHandlers<typeof TierService>, "introduce" | "challenge">>;

/** The tier service before bootstrap has finished. All calls except `overrides` fail with a retryable error. */
export function bootstrapTierService(id: string, overrides: BootstrapHandlers = {}): BoundService {
  const notYet = async (): Promise<never> => {
    throw notReadyError(id);
  };
  const handlers = {
    introduce: notYet,
    challenge: notYet,
    join: notYet,
    probeCluster: notYet,
    relayLease: notYet,
    forwardCall: notYet,
    report: async function* () {
      await notYet();
    },
    ...overrides,
  };
  return bindService(TierService, handlers, ["member"]);
}

/** The Raft service before bootstrap has finished. Without it, peers would report a wrong port. */
export function bootstrapRaftService(id: string): BoundService {
  const notYet = async function* (): AsyncGenerator<never> {
    throw notReadyError(id);
  };
  return bindService(RaftService, { exchange: notYet, installSnapshot: notYet }, ["member"]);
}

function notReadyError(id: string): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    `Coordinator "${id}" has not finished bootstrapping or joining yet`,
  );
}
