/** Converts between ClusterduckError and gRPC statuses. */
import type { IncomingHttpHeaders } from "node:http2";
import type { ErrorCode } from "../errors.js";
import { ClusterduckError, messageOf, tryOr } from "../errors.js";
import { TransportError, transportReason } from "./transport-error.js";

/** Source: https://github.com/grpc/grpc/blob/master/doc/statuscodes.md */
const CODES = [
  "OK",
  "CANCELLED",
  "UNKNOWN",
  "INVALID_ARGUMENT",
  "DEADLINE_EXCEEDED",
  "NOT_FOUND",
  "ALREADY_EXISTS",
  "PERMISSION_DENIED",
  "RESOURCE_EXHAUSTED",
  "FAILED_PRECONDITION",
  "ABORTED",
  "OUT_OF_RANGE",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
  "UNAUTHENTICATED",
] as const;
type Code = (typeof CODES)[number];

const CODE_OF: Readonly<Record<ErrorCode, Code>> = {
  CONFIG_INVALID: "INVALID_ARGUMENT",
  CONFIG_UNREADABLE: "FAILED_PRECONDITION",
  CONFLICT: "ABORTED",
  NOT_FOUND: "NOT_FOUND",
  NOT_LEADER: "FAILED_PRECONDITION",
  INVALID_ARGUMENT: "INVALID_ARGUMENT",
  UNREACHABLE: "UNAVAILABLE",
  OUTCOME_UNKNOWN: "UNAVAILABLE",
  UNAUTHENTICATED: "UNAUTHENTICATED",
  PERMISSION_DENIED: "PERMISSION_DENIED",
  NOT_ADMITTED: "PERMISSION_DENIED",
  TIMED_OUT: "DEADLINE_EXCEEDED",
  OVERLOADED: "RESOURCE_EXHAUSTED",
  DISK_FAILED: "INTERNAL",
  DISK_FULL: "RESOURCE_EXHAUSTED",
  LOG_CORRUPT: "DATA_LOSS",
  LOG_LOCKED: "FAILED_PRECONDITION",
  VERSION_UNSUPPORTED: "FAILED_PRECONDITION",
  UNIMPLEMENTED: "UNIMPLEMENTED",
  LISTEN_FAILED: "INTERNAL",
  ALREADY_RUNNING: "FAILED_PRECONDITION",
  NOT_RUNNING: "FAILED_PRECONDITION",
  COMMAND_FAILED: "INTERNAL",
  STOPPING: "UNAVAILABLE",
};

const CODE_KEY = "duck-code";
/** Binary, because other gRPC metadata must be ASCII. */
const HINT_KEY = "duck-hint-bin";
/** HTTP/2 peers refuse headers of more than a few kilobytes. */
const MESSAGE_MAX_CHARS = 2_000;

export type GrpcStatus = {
  readonly code: Code;
  readonly details: string;
  /** The clusterduck error in the trailers. Null if the status came from the gRPC layer or a foreign server. */
  readonly own: { readonly code: ErrorCode; readonly hint: string | null } | null;
};

/** Converts an error to the nearest gRPC code, for third-party clients. The exact code and hint go in trailers. */
export function statusFromError(error: ClusterduckError): {
  readonly code: number;
  readonly details: string;
  readonly trailers: Readonly<Record<string, string>>;
} {
  const hint = Buffer.from(error.hint?.slice(0, MESSAGE_MAX_CHARS) ?? "").toString("base64");
  return {
    code: CODES.indexOf(CODE_OF[error.code]),
    details: wellFormed(error.message.slice(0, MESSAGE_MAX_CHARS)),
    trailers: { [CODE_KEY]: error.code, ...(hint === "" ? {} : { [HINT_KEY]: hint }) },
  };
}

/** Parses the status in a response's headers or trailers. Null if they contain none. */
export function statusFromHeaders(headers: IncomingHttpHeaders): GrpcStatus | null {
  const code = textOf(headers["grpc-status"]);
  if (code === null) return null;
  const message = textOf(headers["grpc-message"]) ?? "";
  const own = textOf(headers[CODE_KEY]);
  const hint = textOf(headers[HINT_KEY]);
  return {
    code: CODES[Number(code)] ?? "UNKNOWN",
    details: tryOr(() => decodeURIComponent(message), message),
    own:
      own !== null && Object.hasOwn(CODE_OF, own)
        ? { code: own as ErrorCode, hint: hint === null ? null : Buffer.from(hint, "base64").toString() }
        : null,
  };
}

function textOf(header: string | string[] | undefined): string | null {
  return typeof header === "string" ? header : null;
}

/**
 * Converts the failure of a call to `address`. An error that the server sent keeps its code, message and hint.
 * @param isSent Whether the request was written to a connection.
 */
export function errorFromStatus(thrown: unknown, address: string, isSent: boolean): ClusterduckError {
  if (!isStatus(thrown)) {
    return new TransportError("UNREACHABLE", `Cannot reach ${address}: ${messageOf(thrown)}`, {
      isSent,
      reason: transportReason(thrown),
      cause: thrown,
    });
  }
  if (thrown.own === null) return fromForeignStatus(thrown, address);
  const { code, hint } = thrown.own;
  return new ClusterduckError(code, thrown.details, { cause: thrown, ...(hint === null ? {} : { hint }) });
}

/** Whether a clusterduck server returned this error, as opposed to the gRPC layer or the local client. */
export function isServerError(error: ClusterduckError): boolean {
  return isStatus(error.cause) && error.cause.own !== null;
}

/** Whether the server does not implement the service or method. */
export function isUnimplemented(error: ClusterduckError): boolean {
  return isStatus(error.cause) && error.cause.code === "UNIMPLEMENTED" && !isServerError(error);
}

/** Converts a status that has no clusterduck error code. */
function fromForeignStatus(thrown: GrpcStatus, address: string): ClusterduckError {
  const options = { cause: thrown, isSent: true, reason: "other" } as const;
  switch (thrown.code) {
    case "UNAVAILABLE":
      return new TransportError("UNREACHABLE", `Cannot reach ${address}: ${thrown.details}`, options);
    case "DEADLINE_EXCEEDED":
      return new TransportError("TIMED_OUT", `No response from ${address} in time`, options);
    case "CANCELLED":
      return new ClusterduckError("STOPPING", `The call to ${address} was cancelled`, options);
    case "UNIMPLEMENTED":
      return new ClusterduckError(
        "INVALID_ARGUMENT",
        `${address} does not support this request: ${thrown.details}`,
        options,
      );
    case "RESOURCE_EXHAUSTED":
      return new ClusterduckError(
        "INVALID_ARGUMENT",
        `A message to or from ${address} is too large: ${thrown.details}`,
        options,
      );
    default:
      return new ClusterduckError(
        "COMMAND_FAILED",
        `${address} returned ${thrown.code}: ${thrown.details}`,
        options,
      );
  }
}

function isStatus(thrown: unknown): thrown is GrpcStatus {
  return typeof thrown === "object" && thrown !== null && "own" in thrown && "details" in thrown;
}

/** Replaces lone surrogates, which make grpc-js throw while it encodes the status. */
function wellFormed(text: string): string {
  return Buffer.from(text).toString();
}
