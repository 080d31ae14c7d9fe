import { validityAt } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { isRenewalDue } from "../../common/tls/renewal.js";
import { describeHolder } from "../../common/tls/files.js";
import type { CertificateFile } from "../../common/tls/files.js";
import { formatTimeLeft } from "../../common/tls/problems.js";
import type { CliIo } from "../io.js";
import type { Format } from "../output/format.js";
import { printRows } from "../output/print.js";

export function printCertificates(io: CliIo, format: Format, files: readonly CertificateFile[]): void {
  const wallMs = io.nowMs();
  printRows({ io, format }, files, {
    none: "No certificates",
    name: ({ file }) => file,
    columns: () => ({
      FILE: ({ file }) => file,
      FOR: ({ certificate }) => describeHolder(certificate),
      STATE: ({ certificate }) => stateOf(certificate, wallMs),
      EXPIRES: ({ certificate }) => formatTimeLeft(certificate, wallMs),
      HOSTS: ({ certificate }) => certificate.hosts.join(","),
    }),
    toData: (each) => toData(each, wallMs),
  });
}

function stateOf(certificate: Certificate, wallMs: number): string {
  if (certificate.conflict !== undefined) return "invalid";
  const validity = validityAt(certificate, wallMs);
  if (validity === "notYetValid") return "not yet valid";
  return validity === "valid" && isRenewalDue(certificate, wallMs) ? "renew" : validity;
}

function toData({ file, certificate }: CertificateFile, wallMs: number) {
  const { identity, hosts, uris, notBeforeMs, notAfterMs, fingerprint, issuer, isAuthority } = certificate;
  return {
    file,
    role: isAuthority ? "authority" : (identity?.role ?? ""),
    name: identity?.name ?? certificate.commonName,
    names: [...certificate.names],
    cluster: identity?.cluster ?? "",
    hosts: [...hosts],
    uris: [...uris],
    notBefore: new Date(notBeforeMs).toISOString(),
    notAfter: new Date(notAfterMs).toISOString(),
    state: stateOf(certificate, wallMs),
    issuer,
    fingerprint,
  };
}

/** Formats all details of a certificate as `Label: value` lines. */
export function certificateDetails({ file, certificate }: CertificateFile, wallMs: number): string {
  const { hosts, uris, notBeforeMs, notAfterMs, fingerprint, issuer } = certificate;
  const [state, timeLeft] = [stateOf(certificate, wallMs), formatTimeLeft(certificate, wallMs)];
  const lines = [
    ["File:", file],
    ["For:", describeHolder(certificate)],
    ["State:", state === "expired" ? timeLeft : `${state} (${timeLeft})`],
    ["Starts:", new Date(notBeforeMs).toISOString()],
    ["Expires:", new Date(notAfterMs).toISOString()],
    ["Hosts:", hosts.join(", ") || "none"],
    ["URIs:", uris.join(", ") || "none"],
    ["Issuer:", issuer],
    ["SHA-256:", fingerprint],
  ];
  return lines.map(([label = "", value = ""]) => `${label.padEnd(11)}${value}\n`).join("");
}
