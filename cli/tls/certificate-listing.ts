import { validityAt } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { isRenewalDue } from "../../common/tls/renewal.js";
import { describeHolder } from "../../common/tls/files.js";
import type { CertificateFile } from "../../common/tls/files.js";
import { formatTimeLeft } from "../../common/tls/problems.js";
import type { CliIo } from "../io.js";
import type { Format } from "../output/format.js";
import { printData, tableWidth } from "../output/print.js";
import { formatTable } from "../output/table.js";

export function printCertificates(io: CliIo, format: Format, found: readonly CertificateFile[]): void {
  const wallMs = io.nowMs();
  switch (format) {
    case "json":
    case "yaml":
      printData(
        io,
        format,
        found.map((each) => toData(each, wallMs)),
      );
      return;
    case "name":
      for (const { file } of found) io.out(`${file}\n`);
      return;
    case "table":
    case "wide": {
      if (found.length === 0) {
        io.err("No certificates\n");
        return;
      }
      const rows = found.map(({ file, certificate }) => [
        file,
        describeHolder(certificate),
        stateOf(certificate, wallMs),
        formatTimeLeft(certificate, wallMs),
        certificate.hosts.join(","),
      ]);
      io.out(formatTable(["FILE", "FOR", "STATE", "EXPIRES", "HOSTS"], rows, tableWidth(io, format)));
    }
  }
}

function stateOf(certificate: Certificate, wallMs: number): string {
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
  const [state, left] = [stateOf(certificate, wallMs), formatTimeLeft(certificate, wallMs)];
  const lines = [
    ["File:", file],
    ["For:", describeHolder(certificate)],
    ["State:", state === "expired" ? left : `${state} (${left})`],
    ["Starts:", new Date(notBeforeMs).toISOString()],
    ["Expires:", new Date(notAfterMs).toISOString()],
    ["Hosts:", hosts.join(", ") || "none"],
    ["URIs:", uris.join(", ") || "none"],
    ["Issuer:", issuer],
    ["SHA-256:", fingerprint],
  ];
  return lines.map(([label = "", value = ""]) => `${label.padEnd(11)}${value}\n`).join("");
}
