import { CONFIG_DEFAULTS } from "../config/defaults.js";
import { ClusterduckError } from "../errors.js";
import { isUnknownCall } from "./status.js";
import { TransportError } from "./transport-error.js";

const [GRPC, HTTP] = [CONFIG_DEFAULTS.coordinator.grpc.port, CONFIG_DEFAULTS.coordinator.http.port];
const RAFT = CONFIG_DEFAULTS.raft.address.port;
/** What coordinators ask of each other. */
const AMONG_COORDINATORS: ReadonlySet<string> = new Set([
  "clusterduck.v1.TierService",
  "clusterduck.v1.RaftService",
  "clusterduck.v1.EnrollService",
]);

/**
 * Something listens at `address`, but not what was called: a coordinator has three ports, and one is easily taken for
 * another. Any other error is given back as it is.
 * @param service The full name of the one that was called.
 */
export function explainWrongPort(
  error: ClusterduckError,
  { address, service }: { readonly address: string; readonly service: string },
): ClusterduckError {
  const isOther = error instanceof TransportError && !error.isSent && error.reason === "notGrpc";
  if (!isUnknownCall(error) && !isOther) return error;
  const isAmong = AMONG_COORDINATORS.has(service);
  const hint = isAmong
    ? `Use a coordinator's Raft address, usually port ${RAFT} (transports: [{type: raft, address: …}]), not its gRPC port (usually ${GRPC}) or its HTTP port (usually ${HTTP})`
    : `Use a coordinator's gRPC port, usually ${GRPC} (coordinator.listen), not its Raft port (usually ${RAFT}) or its HTTP port (usually ${HTTP})`;
  if (isOther)
    return error.explained(
      `Cannot reach ${address}: the server does not speak gRPC; this may be a coordinator's HTTP port`,
      hint,
    );
  const message = `${error.message}. This is not a coordinator's ${isAmong ? "Raft" : "gRPC"} port, or the coordinator runs a different version`;
  return new ClusterduckError(error.code, message, { cause: error, hint });
}
