import assert from "node:assert/strict";
import { test } from "node:test";
import { alterCertificate } from "../../test/support/altered-certificate.js";
import { isOwnMade, parseCertificates, validityAt } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import { createOwnCertificate } from "./issue.js";

const NOW_MS = Date.UTC(2030, 0, 2);

test("a certificate whose end is no date has ended", async () => {
  const certificate = await ownWith(Buffer.from("300402"), Buffer.from("309999"));

  assert.equal(validityAt(certificate, NOW_MS), "expired");
});

test("a certificate whose key is none was not made by its holder", async () => {
  const certificate = await ownWith(Buffer.from("03420004", "hex"), Buffer.from("03420009", "hex"));

  assert.equal(isOwnMade(certificate), false);
});

async function ownWith(before: Buffer, after: Buffer): Promise<Certificate> {
  const { cert } = await createOwnCertificate(
    { role: "agent", name: "a1", cluster: "test" },
    { wallMs: NOW_MS },
  );
  const changed = alterCertificate(cert, (bytes) => {
    bytes.set(after, bytes.indexOf(before));
    return bytes;
  });
  return parseCertificates(changed, "the test's")[0];
}
