/** The TLS certificates that health checks see on nodes. */
import { DAY_MS } from "../text/duration.js";

/** The key in a check's `Facts` that holds the expiry time of the node's certificate, in ISO 8601. */
export const EXPIRY_FACT = "certificate_expires";

export const EXPIRY_WARNING_DAYS = 14;

/** A check's `certificate_expiry_days`. A plain number only warns, and 0 disables the warning. */
export type ExpiryDays = number | { readonly warn: number; readonly degrade: number };

/** Whether a certificate is within the warning or degradation period. Times are Unix milliseconds. */
export function isExpiring(endMs: number, days: ExpiryDays, wallMs: number): boolean {
  const limit = typeof days === "number" ? days : Math.max(days.warn, days.degrade);
  return limit > 0 && endMs - wallMs <= limit * DAY_MS;
}

/** The certificates of one cluster that expire on the same UTC day. They are reported together. */
export type CertificateExpiry = {
  readonly cluster: string;
  /** The earliest expiry. Unix milliseconds. */
  readonly endsAtMs: number;
  /** When it was reported. Unix milliseconds. */
  readonly sinceMs: number;
  /** The first few of the affected nodes, sorted. */
  readonly addrs: readonly string[];
  /** The number of affected nodes. */
  readonly nodes: number;
};

export type CertificateReport = CertificateExpiry & { readonly phase: "expiring" | "resolved" };

/** The UTC day of an expiry, such as `2026-03-01`. With the cluster, it identifies a report. */
export function expiryDay(endsAtMs: number): string {
  return new Date(endsAtMs).toISOString().slice(0, 10);
}
