/** Classifies socket, DNS, TLS and HTTP errors as failures of the service or faults of the observer. */
import { ClusterduckError, messageOf, systemError } from "../../common/errors.js";
import type { Observation, CheckReason } from "../../common/model/observation.js";

export type ErrorReason = {
  readonly reason: CheckReason;
  /** The original error message, on one line. */
  readonly detail: string;
  /** A local fault (no file descriptors, no permission, unreadable file), which is no evidence against the service. */
  readonly isObserverFault: boolean;
};

const REASON_OF_CODE: Readonly<Record<string, CheckReason>> = {
  ECONNREFUSED: "refused",
  // The Unix socket does not exist, so the service is not listening.
  ENOENT: "refused",
  ETIMEDOUT: "timedOut",
  ESOCKETTIMEDOUT: "timedOut",
  ABORT_ERR: "timedOut",
  UND_ERR_ABORTED: "timedOut",
  UND_ERR_CONNECT_TIMEOUT: "timedOut",
  UND_ERR_HEADERS_TIMEOUT: "timedOut",
  UND_ERR_BODY_TIMEOUT: "timedOut",
  EHOSTUNREACH: "unreachable",
  ENETUNREACH: "unreachable",
  EHOSTDOWN: "unreachable",
  ENETDOWN: "unreachable",
  ENONET: "unreachable",
  ECONNRESET: "reset",
  ECONNABORTED: "reset",
  EPIPE: "reset",
  UND_ERR_SOCKET: "closed",
  ERR_STREAM_PREMATURE_CLOSE: "closed",
  ERR_SOCKET_CLOSED: "closed",
  ENOTFOUND: "dns",
  ENODATA: "dns",
  EAI_NONAME: "dns",
  EAI_NODATA: "dns",
  CERT_HAS_EXPIRED: "certificateExpiry",
  HOSTNAME_MISMATCH: "tls",
  DEPTH_ZERO_SELF_SIGNED_CERT: "tls",
  SELF_SIGNED_CERT_IN_CHAIN: "tls",
  INVALID_CA: "tls",
  EPROTO: "tls",
  UND_ERR_RESPONSE_EXCEEDED_SIZE: "tooLarge",
  UND_ERR_RES_EXCEEDED_MAX_SIZE: "tooLarge",
  UND_ERR_HEADERS_OVERFLOW: "tooLarge",
  HPE_HEADER_OVERFLOW: "tooLarge",
};
const REASON_OF_PREFIX: readonly (readonly [prefix: string, reason: CheckReason])[] = [
  ["CERT_", "tls"],
  ["CRL_", "tls"],
  ["UNABLE_TO_", "tls"],
  ["ERR_TLS_", "tls"],
  ["ERR_SSL_", "tls"],
  ["HPE_", "protocol"],
  ["UND_ERR_", "protocol"],
];
/** Failures of the resolver itself. The name may well exist. */
const RESOLVER_CODES: ReadonlySet<string> = new Set(["EAI_AGAIN", "EAI_FAIL", "EAI_MEMORY", "EAI_SYSTEM"]);

/** Classifies an error. An unknown one counts as the observer's fault, so it never removes a node from rotation. */
export function reasonOfError(error: unknown): ErrorReason {
  // For example, a local file that an option refers to is unreadable.
  if (error instanceof ClusterduckError) {
    return { reason: "internal", detail: messageOf(error), isObserverFault: true };
  }
  const detail = detailOf(error);
  const reasons = codesOf(error).map(reasonOfCode);
  const known = reasons.filter((entry) => entry !== undefined);
  // "refused" is the strongest evidence, so with several addresses it counts only if all of them refused.
  const chosen = known.find((entry) => entry.reason !== "refused") ?? known[0];
  if (chosen !== undefined) return { ...chosen, detail };
  if (isAbort(error)) return { reason: "timedOut", detail, isObserverFault: false };
  return { reason: "internal", detail, isObserverFault: true };
}

export function observationOfError(error: unknown, latencyMs: number): Observation {
  const { reason, detail, isObserverFault } = reasonOfError(error);
  return { outcome: isObserverFault ? "inconclusive" : "failed", reason, detail, latencyMs };
}

/** This host could not run the check, which is no evidence against the service. */
export function observerFault(detail: string, latencyMs = 0): Observation {
  return { outcome: "inconclusive", reason: "internal", detail, latencyMs };
}

/** The node closed the connection cleanly, but too early. */
export function closedError(message = "the server closed the connection"): Error {
  return systemError("ERR_SOCKET_CLOSED", message);
}

function reasonOfCode(code: string): Omit<ErrorReason, "detail"> | undefined {
  if (RESOLVER_CODES.has(code)) return { reason: "dns", isObserverFault: true };
  const reason = REASON_OF_CODE[code] ?? REASON_OF_PREFIX.find(([prefix]) => code.startsWith(prefix))?.[1];
  return reason === undefined ? undefined : { reason, isObserverFault: false };
}

/** The codes of an AggregateError's errors (one per address tried), else of the cause, else of the error itself. */
function codesOf(error: unknown, depth = 0): readonly string[] {
  if (typeof error !== "object" || error === null || depth > 4) return [];
  const innerCodes =
    error instanceof AggregateError ? error.errors.flatMap((inner) => codesOf(inner, depth + 1)) : [];
  if (innerCodes.length > 0) return innerCodes;
  const cause = "cause" in error ? codesOf(error.cause, depth + 1) : [];
  if (cause.length > 0) return cause;
  return "code" in error && typeof error.code === "string" ? [error.code] : [];
}

function detailOf(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) {
    return [...new Set(error.errors.map(messageOf))].join("; ");
  }
  if (error instanceof Error && error.cause instanceof Error) {
    const own = messageOf(error);
    const cause = detailOf(error.cause);
    return own.includes(cause) ? own : `${own}: ${cause}`;
  }
  return messageOf(error);
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && (error.name === "AbortError" || error.name === "TimeoutError");
}
