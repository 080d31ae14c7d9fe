import type { Clock } from "../../common/async/clock.js";
import type { ListenConfig } from "../../common/config/model.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService, ServiceHandlers } from "../../common/grpc/service.js";
import type { Logger } from "../../common/logging/logger.js";
import type { TlsSource } from "../../common/tls/source.js";
import { RaftService } from "../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { assertCertifiedAs } from "./identity.js";

/** Members try every second at least to reach those that are away. Milliseconds. */
const LISTEN_MS = 2_500;

/**
 * A coordinator that is about to begin a tier of its own may be one that lost its data directory, and nothing on
 * its disk says so. But the others of its tier keep calling it by its name: it listens for them first.
 * @throws ClusterduckError CONFLICT with the remedy when they do; LISTEN_FAILED.
 */
export async function assertUnknown(options: {
  readonly id: string;
  readonly listen: ListenConfig;
  readonly tls: TlsSource | null;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}): Promise<void> {
  const { id, listen, tls, clock, logger, signal } = options;
  const called = new AbortController();
  const heard: { from: string; clusterId: string }[] = [];
  const service = bindService(
    RaftService,
    {
      exchange: async function* (requests, { identity }) {
        for await (const { envelope } of requests) {
          if (envelope === undefined) break;
          assertCertifiedAs(envelope.from, identity);
          if (envelope.to === id && envelope.clusterId !== "" && envelope.from !== id) {
            heard.push(envelope);
            called.abort();
          }
          break;
        }
        throw belongsToNoTier(id);
      },
      installSnapshot: async function* () {
        throw belongsToNoTier(id);
      },
    },
    ["member"],
  );
  const server = await createGrpcServer({
    listen,
    logger: logger.child("raft"),
    services: [service, tierlessService(id)],
    tls,
    hasSocket: true,
  });
  try {
    await clock.sleep(LISTEN_MS, AbortSignal.any([called.signal, signal]));
  } finally {
    await server.close(0);
  }
  const [caller] = heard;
  if (caller !== undefined) throw wiped(id, caller);
  if (signal.aborted) throw new ClusterduckError("STOPPING", "Stopped before bootstrap finished");
}

function wiped(
  id: string,
  { from, clusterId }: { readonly from: string; readonly clusterId: string },
): ClusterduckError {
  return new ClusterduckError(
    "CONFLICT",
    `Coordinator "${id}" was a member of coordinator tier ${clusterId} (according to "${from}") and has lost its data directory, including its election votes. It cannot rejoin under the same ID`,
    {
      hint: `Run duckctl coordinators remove ${id}. Then give this coordinator a new coordinator.id and add it: duckctl coordinators add NEW_ID`,
    },
  );
}

type Answered = Partial<Pick<ServiceHandlers<typeof TierService>, "introduce" | "challenge">>;

/** What the others of a tier to come are told: whoever wants something of this coordinator asks again in a moment. */
export function tierlessService(id: string, answered: Answered = {}): BoundService {
  const notYet = async (): Promise<never> => {
    throw belongsToNoTier(id);
  };
  const handlers = {
    introduce: notYet,
    challenge: notYet,
    join: notYet,
    forwardCall: notYet,
    report: async function* () {
      await notYet();
    },
    ...answered,
  };
  return bindService(TierService, handlers, ["member"]);
}

function belongsToNoTier(id: string): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    `Coordinator "${id}" has not finished bootstrapping or joining yet`,
  );
}
