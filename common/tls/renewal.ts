import type { Certificate } from "./certificate.js";

type Validity = Pick<Certificate, "notBeforeMs" | "notAfterMs">;

/** Renewal is due for the last third of the lifetime, but at most for this long. */
const RENEW_BEFORE_MAX_MS = 30 * 86_400_000;

/** Agents renew their self-signed certificates halfway, so a host can be off for a month and still connect. */
export const SELF_SIGNED_LIFETIME_MS = 90 * 86_400_000;

/** How long before its issue a certificate becomes valid, for hosts whose clocks are behind. */
export const BACKDATED_MS = 5 * 60_000;

/** The lifetime that a certificate was issued with. */
export function issuedLifetimeMs({ notBeforeMs, notAfterMs }: Validity): number {
  const spanMs = notAfterMs - notBeforeMs;
  return spanMs > BACKDATED_MS ? spanMs - BACKDATED_MS : spanMs;
}

/** Programs renew their own certificates halfway, which leaves time to fix a failing renewal. */
export function isPastHalfLife(certificate: Validity, wallMs: number): boolean {
  return certificate.notAfterMs - wallMs < issuedLifetimeMs(certificate) / 2;
}

/** Whether an operator should renew the certificate. */
export function isRenewalDue({ notBeforeMs, notAfterMs }: Validity, wallMs: number): boolean {
  return notAfterMs - wallMs < Math.min(RENEW_BEFORE_MAX_MS, (notAfterMs - notBeforeMs) / 3);
}

/** Like `isRenewalDue`, but always later than an automatic renewal, even if the lifetime is a few minutes. */
export function isExpiryNear(certificate: Validity, wallMs: number): boolean {
  const { notAfterMs } = certificate;
  return isRenewalDue({ notBeforeMs: notAfterMs - issuedLifetimeMs(certificate), notAfterMs }, wallMs);
}
