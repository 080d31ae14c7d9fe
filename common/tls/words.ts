import { formatRoughDuration } from "../text/duration.js";
import type { Certificate } from "./certificate.js";
import { describeCertificate, isOwnMade, validityAt } from "./certificate.js";
import type { TlsRole } from "./identity.js";

/** What is wrong, and what to do about it. */
export type Complaint = { readonly message: string; readonly hint: string };

export const RENEW = "duckctl tls renew";

/** The command that makes such a certificate, on the host that holds the authority's key. */
export function issueCommand(role: TlsRole, name = "NAME"): string {
  return `duckctl tls issue ${role} ${name}${role === "member" ? " --host HOST" : ""}`;
}

/** How an agent that made its certificate itself becomes known again. */
function rejoin(certificate: Certificate): string {
  return `Join the agent again with the command that this prints: duckctl agents add ${certificate.identity?.name ?? "NAME"}`;
}

/** Null: it holds now. */
export function complaintOfTime(certificate: Certificate, wallMs: number): Complaint | null {
  const validity = validityAt(certificate, wallMs);
  if (validity === "valid") return null;
  const whose = describeCertificate(certificate);
  const now = new Date(wallMs).toISOString();
  if (validity === "expired") {
    const ended = new Date(certificate.notAfterMs).toISOString();
    return {
      message: `the certificate of ${whose} expired at ${ended} (the time on this host is ${now})`,
      hint: isOwnMade(certificate)
        ? rejoin(certificate)
        : `Run \`${RENEW}\` on the host that has the CA key, and copy the new files to the host that uses them`,
    };
  }
  const begins = new Date(certificate.notBeforeMs).toISOString();
  return {
    message: `the certificate of ${whose} is not valid before ${begins} (the time on this host is ${now})`,
    hint: "Check the clocks: this host is behind, or the host that issued the certificate was ahead",
  };
}

/** How long it still holds, for people: `31d`, `expired 2h ago`. */
export function remaining({ notAfterMs }: Pick<Certificate, "notAfterMs">, wallMs: number): string {
  const leftMs = notAfterMs - wallMs;
  return leftMs > 0 ? formatRoughDuration(leftMs) : `expired ${formatRoughDuration(-leftMs)} ago`;
}

/** Codes of OpenSSL's verification that say who signed it, in Node's spelling. */
const FOREIGN: ReadonlySet<string> = new Set([
  "SELF_SIGNED_CERT_IN_CHAIN",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "CERT_SIGNATURE_FAILURE",
  "CERT_UNTRUSTED",
]);

/** Why a peer's certificate is not taken. `code` is OpenSSL's; without a certificate at all it does not matter. */
export function complaintOfPeer(
  code: string,
  certificate: Certificate | null,
  options: { readonly wallMs: number; readonly expected: TlsRole },
): Complaint {
  const { wallMs, expected } = options;
  if (certificate === null) {
    return {
      message: "a client certificate is required, and none was presented",
      hint: `Issue a certificate and configure its files: ${issueCommand(expected)}`,
    };
  }
  const ofTime = complaintOfTime(certificate, wallMs);
  if (ofTime !== null && /EXPIRED|NOT_YET_VALID/.test(code)) return ofTime;
  const whose = describeCertificate(certificate);
  if (certificate.identity?.role === "agent" && isOwnMade(certificate)) {
    return {
      message: `the certificate of ${whose} is unknown: the agent has not joined with it, or was removed`,
      hint: rejoin(certificate),
    };
  }
  if (FOREIGN.has(code)) {
    return {
      message: `the certificate of ${whose} is signed by "${certificate.issuer}", which is not a trusted CA`,
      hint: "Both hosts need certificates from the same CA: compare their CA files with `duckctl tls show FILE`",
    };
  }
  if (code === "INVALID_PURPOSE") {
    return {
      message: `the extended key usage of the certificate of ${whose} does not allow this use`,
      hint: `Issue a new certificate: ${issueCommand(expected)}`,
    };
  }
  return {
    message: `the certificate of ${whose} cannot be trusted: ${code}`,
    hint: `Issue a new certificate: ${issueCommand(expected)}`,
  };
}
