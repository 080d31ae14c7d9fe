/** The errors of a gRPC client, for tests that run without a server. */
import type { ClusterduckError, ErrorCode } from "../../common/errors.js";
import { errorFromStatus } from "../../common/grpc/status.js";

/** No connection could be made. @param code The operating system's error code. */
export function connectFailure(code: string = "ECONNREFUSED", address: string = "s"): ClusterduckError {
  return errorFromStatus(Object.assign(new Error(`connect ${code}`), { code }), address, false);
}

/** The connection broke after the request was sent. */
export function connectionLoss(code: string = "ECONNRESET", address: string = "s"): ClusterduckError {
  return errorFromStatus(Object.assign(new Error(`read ${code}`), { code }), address, true);
}

/** An error that a coordinator returned. */
export function serverError(code: ErrorCode, details: string, hint: string | null = null): ClusterduckError {
  return errorFromStatus({ code: "UNKNOWN", details, own: { code, hint } }, "s", true);
}
