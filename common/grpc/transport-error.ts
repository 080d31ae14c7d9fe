import { ClusterduckError } from "../errors.js";

/** Why a call got no response. */
export type TransportReason =
  | "refused"
  | "unknownHost"
  | "noSocket"
  | "denied"
  /** Timed out, or there is no route. */
  | "silent"
  | "closed"
  | "notGrpc"
  | "notTls"
  | "certificateExpired"
  | "certificateNotYetValid"
  | "unknownIssuer"
  | "wrongPurpose"
  | "wrongHost"
  /** The server requires a client certificate, or does not accept ours. */
  | "certificateRefused"
  | "other";

type TransportFailure = {
  /** False if there was no connection, so that the request never left this process. */
  readonly isSent: boolean;
  readonly reason: TransportReason;
};

/**
 * A call that got no answer from the server. Only the local client creates one: an error that a server returns is
 * never a TransportError, even if it describes a connection failure of that server.
 */
export class TransportError extends ClusterduckError {
  readonly isSent: boolean;
  readonly reason: TransportReason;

  constructor(
    code: "UNREACHABLE" | "TIMED_OUT",
    message: string,
    options: TransportFailure & { cause?: unknown; hint?: string },
  ) {
    super(code, message, options);
    this.isSent = options.isSent;
    this.reason = options.reason;
  }

  /** The same failure with a more helpful message. */
  explained(message: string, hint: string): TransportError {
    const { isSent, reason } = this;
    return new TransportError("UNREACHABLE", message, { isSent, reason, cause: this, hint });
  }
}

/** Maps the error codes of the operating system, Node.js and OpenSSL to reasons. */
const REASONS: Readonly<Record<string, TransportReason>> = {
  ECONNREFUSED: "refused",
  ENOTFOUND: "unknownHost",
  EAI_AGAIN: "unknownHost",
  ENOENT: "noSocket",
  EACCES: "denied",
  EPERM: "denied",
  ETIMEDOUT: "silent",
  EHOSTUNREACH: "silent",
  ENETUNREACH: "silent",
  ECONNRESET: "closed",
  EPIPE: "closed",
  // How an HTTP/1 server appears to a client without TLS, and to one with TLS.
  ERR_HTTP2_ERROR: "notGrpc",
  ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL: "notGrpc",
  ERR_SSL_WRONG_VERSION_NUMBER: "notTls",
  ERR_SSL_PACKET_LENGTH_TOO_LONG: "notTls",
  EPROTO: "notTls",
  CERT_HAS_EXPIRED: "certificateExpired",
  CERT_NOT_YET_VALID: "certificateNotYetValid",
  DEPTH_ZERO_SELF_SIGNED_CERT: "unknownIssuer",
  SELF_SIGNED_CERT_IN_CHAIN: "unknownIssuer",
  UNABLE_TO_GET_ISSUER_CERT: "unknownIssuer",
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: "unknownIssuer",
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: "unknownIssuer",
  CERT_SIGNATURE_FAILURE: "unknownIssuer",
  INVALID_PURPOSE: "wrongPurpose",
  ERR_TLS_CERT_ALTNAME_INVALID: "wrongHost",
};

/** Classifies an error of a socket or an HTTP/2 session. */
export function transportReason(thrown: unknown): TransportReason {
  const { code = "" } = thrown instanceof Error ? (thrown as NodeJS.ErrnoException) : {};
  // The alert's prefix differs between versions of OpenSSL.
  return REASONS[code] ?? (/_ALERT_.*(CERTIFICATE|UNKNOWN_CA)/.test(code) ? "certificateRefused" : "other");
}

/** Whether a call certainly did not reach the server. Such a call can be retried elsewhere, even if it is a write. */
export function isUnsent(thrown: unknown): boolean {
  return thrown instanceof TransportError && !thrown.isSent;
}
