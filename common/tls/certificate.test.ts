import assert from "node:assert/strict";
import { test } from "node:test";
import { alterCertificate } from "../../test/support/altered-certificate.js";
import { isSelfSigned, parseCertificates, validityAt } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import { createSelfSigned } from "./issue.js";

const NOW_MS = Date.UTC(2030, 0, 2);

test("a certificate with an invalid expiry date counts as expired", async () => {
  const certificate = await patchedCertificate(Buffer.from("300402"), Buffer.from("309999"));

  assert.equal(validityAt(certificate, NOW_MS), "expired");
});

test("a certificate with an invalid public key does not count as self-signed", async () => {
  const certificate = await patchedCertificate(
    Buffer.from("03420004", "hex"),
    Buffer.from("03420009", "hex"),
  );

  assert.equal(isSelfSigned(certificate), false);
});

async function patchedCertificate(before: Buffer, after: Buffer): Promise<Certificate> {
  const { cert } = await createSelfSigned({ role: "agent", name: "a1", cluster: "test" }, { wallMs: NOW_MS });
  const changed = alterCertificate(cert, (bytes) => {
    bytes.set(after, bytes.indexOf(before));
    return bytes;
  });
  return parseCertificates(changed, "the test's")[0];
}
