import { formatRoughDuration } from "../text/duration.js";
import { installationOfCa } from "./authority.js";
import type { Certificate } from "./certificate.js";
import { describeCertificate, isSelfSigned, validityAt } from "./certificate.js";
import type { TlsRole } from "./identity.js";

/** Why a certificate is not accepted, and how to fix it. */
export type CertificateProblem = { readonly message: string; readonly hint: string };

export const RENEW_COMMAND = "duckctl tls renew";

/** How an operator renews a certificate or the CA. `duckctl` signs only with a CA that clusterduck created. */
export function renewalAdvice(part: "cert" | "ca", authorities: readonly Certificate[]): string {
  if (authorities.every(({ commonName }) => installationOfCa(commonName) === null))
    return "Renew it with the tool that issued it; the new files are loaded automatically";
  return part === "ca" ? `${RENEW_COMMAND} --authority` : RENEW_COMMAND;
}

export const SHARING_HINT =
  "A shared certificate lists only coordinators or only agents, and their URIs differ only in the name";

/** The command that issues such a certificate, on the host that has the CA key. */
export function issueCommand(role: TlsRole, name = "NAME"): string {
  return `duckctl tls issue ${role} ${name}${role === "member" ? " --host HOST" : ""}`;
}

/** The hint for an agent whose self-signed certificate is not accepted. */
function rejoinHint(certificate: Certificate): string {
  return `Join the agent again with the command that this prints: duckctl agents add ${certificate.identity?.name ?? "NAME"}`;
}

/** Explains an expired or not yet valid certificate. Null if it is within its validity period. */
export function validityProblemOf(certificate: Certificate, wallMs: number): CertificateProblem | null {
  const validity = validityAt(certificate, wallMs);
  if (validity === "valid") return null;
  const holder = describeCertificate(certificate);
  const now = new Date(wallMs).toISOString();
  if (validity === "expired") {
    const ended = new Date(certificate.notAfterMs).toISOString();
    return {
      message: `the certificate of ${holder} expired at ${ended} (the time on this host is ${now})`,
      hint: isSelfSigned(certificate)
        ? rejoinHint(certificate)
        : `Run \`${RENEW_COMMAND}\` on the host that has the CA key, and copy the new files to the host that uses them`,
    };
  }
  const begins = new Date(certificate.notBeforeMs).toISOString();
  return {
    message: `the certificate of ${holder} is not valid before ${begins} (the time on this host is ${now})`,
    hint: "Check the clocks: this host is behind, or the host that issued the certificate was ahead",
  };
}

/** `31d`, or `expired 2h ago`. */
export function formatTimeLeft({ notAfterMs }: Pick<Certificate, "notAfterMs">, wallMs: number): string {
  const leftMs = notAfterMs - wallMs;
  return leftMs > 0 ? formatRoughDuration(leftMs) : `expired ${formatRoughDuration(-leftMs)} ago`;
}

/** OpenSSL's verification errors for an untrusted issuer, as Node.js names them. */
const UNTRUSTED_ISSUER: ReadonlySet<string> = new Set([
  "SELF_SIGNED_CERT_IN_CHAIN",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "CERT_SIGNATURE_FAILURE",
  "CERT_UNTRUSTED",
]);

/** Explains why a peer's certificate was rejected. `code` is OpenSSL's verification error. */
export function peerProblemOf(
  code: string,
  certificate: Certificate | null,
  options: { readonly wallMs: number; readonly expected: TlsRole },
): CertificateProblem {
  const { wallMs, expected } = options;
  if (certificate === null) {
    return {
      message: "a client certificate is required, and none was presented",
      hint: `Issue a certificate and configure its files: ${issueCommand(expected)}`,
    };
  }
  const validityProblem = validityProblemOf(certificate, wallMs);
  if (validityProblem !== null && /EXPIRED|NOT_YET_VALID/.test(code)) return validityProblem;
  const holder = describeCertificate(certificate);
  if (certificate.identity?.role === "agent" && isSelfSigned(certificate)) {
    return {
      message: `the certificate of ${holder} is unknown: the agent has not joined with it, or was removed`,
      hint: rejoinHint(certificate),
    };
  }
  if (UNTRUSTED_ISSUER.has(code)) {
    return {
      message: `the certificate of ${holder} is signed by "${certificate.issuer}", which is not a trusted CA`,
      hint: "Both hosts need certificates from the same CA: compare their CA files with `duckctl tls show FILE`",
    };
  }
  return {
    message:
      code === "INVALID_PURPOSE"
        ? `the extended key usage of the certificate of ${holder} does not allow this use`
        : `the certificate of ${holder} cannot be trusted: ${code}`,
    hint: `Issue a new certificate: ${issueCommand(expected)}`,
  };
}
