import { logVerbosity, setLogVerbosity } from "@grpc/grpc-js";

/** grpc-js prints raw lines, with text from its peers, into a daemon's log. Silence it unless GRPC_VERBOSITY is set. */
export function silenceGrpcLogs(): void {
  if (process.env["GRPC_VERBOSITY"] === undefined) setLogVerbosity(logVerbosity.NONE);
}
