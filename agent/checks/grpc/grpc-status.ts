/** Converts the result of a gRPC health call into an observation without its latency. */
import { constants } from "node:os";
import { status as Status, type ServiceError } from "@grpc/grpc-js";
import { messageOf, systemError } from "../../../common/errors.js";
import type { CheckReason } from "../../../common/model/observation.js";
import { HealthCheckResponse_ServingStatus as ServingStatus } from "../../../proto/gen/grpc/health/v1/health_pb.js";
import type { ProbeFinding } from "../check.js";
import { reasonOfError } from "../socket-errors.js";

export function evaluateServingStatus(servingStatus: ServingStatus, service: string): ProbeFinding {
  if (servingStatus === ServingStatus.SERVING) return { outcome: "passed" };
  const subject = service === "" ? "the server" : `service "${service}"`;
  const problem =
    servingStatus === ServingStatus.SERVICE_UNKNOWN
      ? "is not registered (SERVICE_UNKNOWN)"
      : `reports ${ServingStatus[servingStatus]}`;
  return { outcome: "failed", reason: "notServing", detail: `${subject} ${problem}` };
}

export function evaluateCallError(thrown: unknown, service: string): ProbeFinding {
  if (!isServiceError(thrown)) return { outcome: "failed", reason: "protocol", detail: messageOf(thrown) };
  const { details } = thrown;
  switch (thrown.code) {
    case Status.UNAVAILABLE:
      // Only a response has headers. Its message may quote the errors of the server's own dependencies.
      return thrown.metadata.get("content-type").length > 0
        ? { outcome: "failed", reason: "notServing", detail: details }
        : evaluateConnectionFailure(details);
    case Status.NOT_FOUND:
      return {
        outcome: "failed",
        reason: "notServing",
        detail: `service "${service}" is not registered (NOT_FOUND): ${details}`,
      };
    case Status.UNIMPLEMENTED:
      // The server accepted the call and responded, so it is alive.
      return {
        outcome: "passed",
        warnings: [
          `the server does not implement grpc.health.v1.Health, so the check only verifies that it responds. Add that service to the server (${details})`,
        ],
      };
    case Status.UNAUTHENTICATED:
    case Status.PERMISSION_DENIED:
      return { outcome: "inconclusive", reason: "auth", detail: details };
    case Status.DEADLINE_EXCEEDED:
    case Status.CANCELLED:
      return { outcome: "failed", reason: "timedOut", detail: "timed out waiting for a response" };
    case Status.RESOURCE_EXHAUSTED:
      return { outcome: "degraded", reason: "overloaded", detail: details };
    case Status.INTERNAL:
      return { outcome: "failed", reason: "protocol", detail: details };
    default:
      return { outcome: "failed", reason: "badStatus", detail: `${Status[thrown.code]}: ${details}` };
  }
}

/** grpc-js reports the cause of a connection failure only in the message text. */
function evaluateConnectionFailure(details: string): ProbeFinding {
  const code = details
    .match(/\b[A-Z][A-Z_\d]+\b/g)
    ?.find((word) => word in constants.errno || OTHER_CODES.test(word));
  if (code === undefined) return { outcome: "failed", reason: reasonOfMessage(details), detail: details };
  const { reason, isObserverFault } = reasonOfError(systemError(code, details));
  return { outcome: isObserverFault ? "inconclusive" : "failed", reason, detail: details };
}

const OTHER_CODES = /^(ENOTFOUND$|EAI_|CERT_|UNABLE_TO_|ERR_(TLS|SSL)_)|_SIGNED_CERT/;
/** The words of grpc-js, nghttp2 and OpenSSL. */
const REASON_OF_MESSAGE: readonly (readonly [pattern: RegExp, reason: CheckReason])[] = [
  [/certificate|\bssl\b|\btls\b/i, "tls"],
  [/name resolution failed/i, "dns"],
  [/protocol error|parse error/i, "protocol"],
  [/connection dropped|connection closed|disconnected|session|goaway|rst_stream|stream/i, "closed"],
];

function reasonOfMessage(details: string): CheckReason {
  return REASON_OF_MESSAGE.find(([pattern]) => pattern.test(details))?.[1] ?? "notServing";
}

function isServiceError(thrown: unknown): thrown is ServiceError {
  return (
    thrown instanceof Error && "code" in thrown && typeof thrown.code === "number" && "details" in thrown
  );
}
