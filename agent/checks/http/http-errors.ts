import type { Observation } from "../../../common/model/observation.js";
import { observationOfError } from "../socket-errors.js";

/** The node responded, but not in the protocol that the check expects. */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError";
  readonly code = "PROTOCOL";
}

export class HeadersTooLargeError extends Error {
  override readonly name = "HeadersTooLargeError";
  readonly code = "HPE_HEADER_OVERFLOW";

  constructor(maxBytes: number) {
    super(`the response headers are larger than ${maxBytes} bytes`);
  }
}

/** Like `observationOfError`, but also classifies HTTP parser and HTTP/2 errors. */
export function observationOfHttpError(error: unknown, latencyMs: number): Observation {
  if (!(error instanceof Error)) return observationOfError(error, latencyMs);
  // undici's parser errors have no code of their own.
  const isParserError = error.name === "HTTPParserError";
  if (error instanceof ProtocolError || isParserError || codeOf(error).startsWith("ERR_HTTP2_")) {
    return { outcome: "failed", reason: "protocol", detail: error.message, latencyMs };
  }
  return observationOfError(error, latencyMs);
}

export function isClosedByPeer(error: unknown): boolean {
  return [
    "ERR_SOCKET_CLOSED",
    "UND_ERR_SOCKET",
    "ECONNRESET",
    "EPIPE",
    "ERR_HTTP2_GOAWAY_SESSION",
    "ERR_HTTP2_INVALID_SESSION",
  ].includes(codeOf(error));
}

export function codeOf(error: unknown): string {
  return typeof error === "object" && error !== null && "code" in error && typeof error.code === "string"
    ? error.code
    : "";
}
