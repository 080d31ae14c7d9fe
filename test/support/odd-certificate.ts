import { X509Certificate } from "node:crypto";

/** A certificate with other bytes. Its signature fits no more, which keeps nobody from showing it. */
export function changedCertificate(pem: string, change: (bytes: Buffer) => Buffer): string {
  const bytes = change(Buffer.from(new X509Certificate(pem).raw));
  const lines = bytes.toString("base64").match(/.{1,64}/g) ?? [];
  return ["-----BEGIN CERTIFICATE-----", ...lines, "-----END CERTIFICATE-----", ""].join("\n");
}
