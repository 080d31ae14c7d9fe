import { X509Certificate, createPrivateKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";

import type { KeyPair } from "../../../common/tls/issue.js";
import type { TestTlsTier } from "../../support/tls.js";

/** DER: the certificate and its signed part each start with a 4-byte header. The algorithm precedes the signature. */
const HEAD_BYTES = 4;
const BEFORE_SIGNATURE_BYTES = 15;

/**
 * Returns a fast generator of agent certificates, for names of the same length as `first`. It issues one certificate
 * and re-signs copies with the name replaced, because issuing ten thousand would take minutes. See RFC 5280, section
 * 4.1.
 */
export async function certificatesLike(tls: TestTlsTier, first: string): Promise<(name: string) => KeyPair> {
  const files = await tls.issue("agent", first);
  const template = new X509Certificate(readFileSync(files.cert)).raw.toString("latin1");
  const [key, caKey] = [readFileSync(files.key, "utf8"), createPrivateKey(tls.caKey)];
  return (name) => {
    const der = Buffer.from(template.replaceAll(first, name), "latin1");
    const end = 2 * HEAD_BYTES + der.readUInt16BE(HEAD_BYTES + 2);
    const signatureSlot = der.subarray(end + BEFORE_SIGNATURE_BYTES);
    let signature: Buffer;
    // The length of an ECDSA signature varies, so sign until it fits.
    do signature = sign("sha256", der.subarray(HEAD_BYTES, end), caKey);
    while (signature.length !== signatureSlot.length);
    signatureSlot.set(signature);
    return {
      key,
      cert: `-----BEGIN CERTIFICATE-----\n${der.toString("base64")}\n-----END CERTIFICATE-----\n`,
    };
  };
}
