import { CONFIG_DEFAULTS } from "../../config/defaults.js";
import { ClusterduckError } from "../../errors.js";
import { isUnimplemented } from "../status.js";
import { TransportError } from "../transport-error.js";

const [GRPC, HTTP] = [CONFIG_DEFAULTS.coordinator.grpc.port, CONFIG_DEFAULTS.coordinator.http.port];
const RAFT = CONFIG_DEFAULTS.raft.address.port;
/** The services on the Raft port. */
const RAFT_PORT_SERVICES: ReadonlySet<string> = new Set([
  "clusterduck.v1.TierService",
  "clusterduck.v1.RaftService",
  "clusterduck.v1.EnrollService",
]);

/**
 * Explains an error that suggests a mix-up of a coordinator's three ports. Other errors are returned unchanged.
 * @param service The full name of the called service.
 */
export function explainWrongPort(
  error: ClusterduckError,
  { address, service }: { readonly address: string; readonly service: string },
): ClusterduckError {
  const isNotGrpc = error instanceof TransportError && !error.isSent && error.reason === "notGrpc";
  if (!isUnimplemented(error) && !isNotGrpc) return error;
  const isRaftService = RAFT_PORT_SERVICES.has(service);
  const hint = isRaftService
    ? `Use a coordinator's Raft address, usually port ${RAFT} (transports: [{type: raft, address: …}]), not its gRPC port (usually ${GRPC}) or its HTTP port (usually ${HTTP})`
    : `Use a coordinator's gRPC port, usually ${GRPC} (coordinator.listen), not its Raft port (usually ${RAFT}) or its HTTP port (usually ${HTTP})`;
  if (isNotGrpc)
    return error.explained(
      `Cannot reach ${address}: the server does not speak gRPC; this may be a coordinator's HTTP port`,
      hint,
    );
  const message = `${error.message}. This is not a coordinator's ${isRaftService ? "Raft" : "gRPC"} port, or the coordinator runs a different version`;
  return new ClusterduckError(error.code, message, { cause: error, hint });
}
