import { X509Certificate, createPrivateKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";

import type { KeyPair } from "../../common/tls/issue.js";
import type { TestTlsTier } from "../../test/support/tls.js";

/** DER: the certificate and its signed part each begin with a tag and a length of two bytes; then follows the algorithm. */
const HEAD_BYTES = 4;
const BEFORE_SIGNATURE_BYTES = 15;

/**
 * Certificates of agents whose names are as long as `first`: one is issued, and signed anew under each other name, as ten
 * thousand would take minutes. Source: RFC 5280, section 4.1.
 */
export async function certificatesLike(tls: TestTlsTier, first: string): Promise<(name: string) => KeyPair> {
  const files = await tls.issue("agent", first);
  const pattern = new X509Certificate(readFileSync(files.cert)).raw.toString("latin1");
  const [key, authority] = [readFileSync(files.key, "utf8"), createPrivateKey(tls.caKey)];
  return (name) => {
    const der = Buffer.from(pattern.replaceAll(first, name), "latin1");
    const end = 2 * HEAD_BYTES + der.readUInt16BE(HEAD_BYTES + 2);
    const place = der.subarray(end + BEFORE_SIGNATURE_BYTES);
    let signature: Buffer;
    // Their lengths differ by chance.
    do signature = sign("sha256", der.subarray(HEAD_BYTES, end), authority);
    while (signature.length !== place.length);
    place.set(signature);
    return {
      key,
      cert: `-----BEGIN CERTIFICATE-----\n${der.toString("base64")}\n-----END CERTIFICATE-----\n`,
    };
  };
}
