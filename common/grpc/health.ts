import { untilAborted } from "../async/any-signal.js";
import {
  Health,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from "../../proto/gen/grpc/health/v1/health_pb.js";
import { ClusterduckError } from "../errors.js";
import { bindService } from "./service.js";
import type { BoundService } from "./service.js";

/** The standard gRPC health service. Every registered service is SERVING while the process responds. */
export function healthService(services: readonly BoundService[]): BoundService {
  const names = ["", ...services.map(({ desc }) => desc.typeName)];
  const serving = { status: ServingStatus.SERVING };
  return bindService(Health, {
    check: async ({ service }) => {
      if (names.includes(service)) return serving;
      throw new ClusterduckError("NOT_FOUND", `Unknown service "${service}"`);
    },
    watch: async function* ({ service }, { signal }) {
      yield names.includes(service) ? serving : { status: ServingStatus.SERVICE_UNKNOWN };
      await untilAborted(signal);
    },
    list: async () => ({ statuses: Object.fromEntries(names.map((name) => [name, serving])) }),
  });
}
