import assert from "node:assert/strict";
import { test } from "node:test";
import { atEnd } from "../../test/support/at-end.js";
import { createTlsTier } from "../../test/support/tls.js";
import { readTlsMaterial } from "./material.js";

test("readTlsMaterial() says which file is unusable, and why", async (t) => {
  const tier = await createTlsTier();
  atEnd(t, tier.remove);
  const [files, other] = [await tier.issue("agent", "a1"), await tier.issue("agent", "a2")];
  const corrupt = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

  for (const [change, message] of [
    [{ key: `${files.key}.missing` }, /tls\.key .*: the file does not exist/],
    [{ key: other.key }, /does not match certificate/],
    [{ key: files.cert }, /is not an unencrypted PEM private key/],
    [{ cert: corrupt }, /tls\.cert: it contains a corrupt certificate/],
    [{ cert: files.ca, key: tier.caKey }, /has no clusterduck identity/],
    [{ ca: files.cert }, /which is not a CA/],
  ] as const)
    await assert.rejects(readTlsMaterial({ ...files, ...change }, {}), { message });
});
