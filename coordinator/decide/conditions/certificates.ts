import { EXPIRY_FACT, EXPIRY_WARNING_DAYS } from "../../../common/model/node-certificate.js";
import type { ExpiryDays } from "../../../common/model/node-certificate.js";
import { isCounted } from "../../evidence/evidence.js";
import type { Evidence } from "../../evidence/evidence.js";

/** What the health checks currently see of one node's TLS certificates. */
export type NodeCertificates = {
  /** The expiry (Unix ms) seen by each check and observer, except checks with `certificate_expiry_days: 0`. */
  readonly seen: readonly { readonly endsAtMs: number; readonly days: ExpiryDays }[];
  /** False while a check cannot see the certificate, for example because the node is down. */
  readonly isComplete: boolean;
};

export function certificatesOf(evidence: readonly Evidence[]): NodeCertificates {
  const counted = evidence.filter(isCounted);
  const checksWithCertificate = new Set(counted.filter(sawCertificate).map(({ check }) => check.id));
  const seen = counted.flatMap(({ check, history }) => {
    // A node that is down keeps its last certificate, so that it does not count as renewed.
    const facts = checksWithCertificate.has(check.id) ? history.report.observation.facts : history.facts;
    const endsAtMs = Date.parse(facts?.[EXPIRY_FACT] ?? "");
    const days = (check.options["certificate_expiry_days"] ?? EXPIRY_WARNING_DAYS) as ExpiryDays;
    const isEnabled = typeof days === "number" ? days > 0 : days.warn + days.degrade > 0;
    return isEnabled && !Number.isNaN(endsAtMs) ? [{ endsAtMs, days }] : [];
  });
  const withTls = evidence.filter(({ check }) => usesTls(check));
  return {
    seen,
    isComplete: withTls.length > 0 && withTls.every(({ check }) => checksWithCertificate.has(check.id)),
  };
}

function sawCertificate({ history }: Evidence): boolean {
  const { outcome, facts } = history.report.observation;
  return outcome === "passed" || facts?.[EXPIRY_FACT] !== undefined;
}

export function usesTls({ options: { tls, url } }: Evidence["check"]): boolean {
  return (tls !== undefined && tls !== false) || (typeof url === "string" && /^(https|wss):/i.test(url));
}
