import { validityAt } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { isRenewalDue } from "../../common/tls/renewal.js";
import { describeHolder } from "../../common/tls/files.js";
import type { CertificateFile } from "../../common/tls/files.js";
import { formatTimeLeft } from "../../common/tls/problems.js";
import type { CliIo } from "../io.js";
import type { Format } from "../output/format.js";
import { printRows } from "../output/print.js";
import type { Column } from "../output/print.js";

export function printCertificates(io: CliIo, format: Format, files: readonly CertificateFile[]): void {
  const wallMs = io.nowMs();
  const columns: readonly Column<CertificateFile>[] = [
    { header: "FILE", value: ({ file }) => file },
    { header: "FOR", value: ({ certificate }) => describeHolder(certificate) },
    { header: "STATE", value: ({ certificate }) => stateOf(certificate, wallMs) },
    { header: "EXPIRES", value: ({ certificate }) => formatTimeLeft(certificate, wallMs) },
    { header: "HOSTS", value: ({ certificate }) => certificate.hosts.join(",") },
  ];
  printRows(io, format, files, {
    none: "No certificates",
    name: ({ file }) => file,
    columns: () => columns,
    toData: (each) => toData(each, wallMs),
  });
}

function stateOf(certificate: Certificate, wallMs: number): string {
  if (certificate.conflict !== undefined) return "invalid";
  switch (validityAt(certificate, wallMs)) {
    case "expired":
      return "expired";
    case "notYetValid":
      return "not yet valid";
    case "valid":
      return isRenewalDue(certificate, wallMs) ? "renew" : "valid";
  }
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
