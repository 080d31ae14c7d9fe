import type { CheckOutcome, CheckReason } from "../model/observation.js";

/** Warnings of a check that still passes. Coordinators recognize these texts, also from older agents. */
export const LOGIN_WARNINGS = {
  missing: "the server requires a password for new connections, but the health check has none",
  unneeded: "the health check has a password, but the server requires none",
  failed: "new connections cannot log in",
} as const;

/** Whether the password, the ACL or the TLS handshake kept a client out of a running server. */
export function isLoginFailure({
  outcome,
  reason,
}: {
  readonly outcome: CheckOutcome;
  readonly reason?: CheckReason | null;
}): boolean {
  // A certificate that only expires soon makes a check degraded.
  return reason === "auth" || reason === "tls" || (reason === "certificateExpiry" && outcome === "failed");
}
