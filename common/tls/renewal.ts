import type { Certificate } from "./certificate.js";

type Validity = Pick<Certificate, "notBeforeMs" | "notAfterMs">;

/** Renewal is due for the last third of the lifetime, but at most for this long. */
const RENEW_BEFORE_MAX_MS = 30 * 86_400_000;

/** Agents renew their self-signed certificates halfway, so a host can be off for a month and still connect. */
export const SELF_SIGNED_LIFETIME_MS = 90 * 86_400_000;

export function isRenewalDue({ notBeforeMs, notAfterMs }: Validity, wallMs: number): boolean {
  return notAfterMs - wallMs < Math.min(RENEW_BEFORE_MAX_MS, (notAfterMs - notBeforeMs) / 3);
}
