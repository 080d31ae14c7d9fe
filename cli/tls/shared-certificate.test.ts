import assert from "node:assert/strict";
import { test } from "node:test";
import { authorityFiles, readAuthority, readCertificateFile } from "../../common/tls/files.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { runDuckctl } from "../../test/support/duckctl.js";
import { mountCertificate } from "../../test/support/secret-volume.js";

test("tls show, list and renew keep all names of a shared certificate, and explain an invalid one", async (t) => {
  const [dir, secret, broken] = [
    await temporaryFolder(t),
    await temporaryFolder(t),
    await temporaryFolder(t),
  ];
  const tls = (...args: string[]) => runDuckctl(["tls", ...args]);
  await tls("init", "--dir", dir, "--cluster", "prod");
  const ca = await readAuthority(authorityFiles(dir));
  const { cert } = mountCertificate(secret, ca, ["prod/agent/a0", "prod/agent/a1"]);
  const mixed = mountCertificate(broken, ca, ["prod/agent/a0", "prod/member/a0"]);
  const before = (await readCertificateFile(cert)).certificate;

  assert.match((await tls("show", cert)).out, /^For: +agents "a0", "a1"$/m);
  assert.match((await tls("list", "--dir", secret, "-o", "json")).out, /"names": \[\s*"a0",\s*"a1"/);
  assert.match((await tls("renew", cert, "--dir", dir)).out, /agents "a0", "a1" +valid +396d/);
  const after = (await readCertificateFile(cert)).certificate;
  assert.deepEqual([after.uris, after.hosts], [before.uris, before.hosts]);
  assert.match((await tls("list", "--dir", broken)).out, /it mixes roles.* invalid/);
  assert.match((await tls("renew", mixed.cert, "--dir", dir)).err, /Cannot renew .*: it mixes roles/);
});
