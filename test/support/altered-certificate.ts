import { X509Certificate } from "node:crypto";

/** Alters a certificate's DER bytes. This invalidates the signature, but a peer can still present the certificate. */
export function alterCertificate(pem: string, change: (bytes: Buffer) => Buffer): string {
  const bytes = change(Buffer.from(new X509Certificate(pem).raw));
  const lines = bytes.toString("base64").match(/.{1,64}/g) ?? [];
  return ["-----BEGIN CERTIFICATE-----", ...lines, "-----END CERTIFICATE-----", ""].join("\n");
}
