import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { silentLogger } from "../../../common/logging/logger.js";
import { DAY_MS } from "../../../common/text/duration.js";
import { authorityFiles, leafFiles } from "../../../common/tls/files.js";
import { createAuthority, issueCertificate } from "../../../common/tls/issue.js";
import { needsOperator, readTlsMaterial } from "../../../common/tls/material.js";
import { isExpiryNear } from "../../../common/tls/renewal.js";
import { replaceKeyPairFiles } from "../../../common/tls/replace-pair.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { runDuckctl } from "../../../test/support/duckctl.js";
import { certificateRenewer } from "./certificate-renewer.js";

const START_MS = Date.UTC(2026, 0, 1);

async function setUp(t: TestContext, { lifetime = "397d", isShared = false } = {}) {
  const dir = await temporaryFolder(t);
  let wallMs = START_MS;
  const duckctl = (...args: string[]) => runDuckctl(["tls", ...args, "--dir", dir], { nowMs: () => wallMs });
  await duckctl("init", "--name", "c1", "--host", "c1.test", "--lifetime", lifetime);
  const ca = authorityFiles(dir);
  const tls = { ca: ca.cert, ...leafFiles(dir, { role: "member", name: "c1" }) };
  const renew = certificateRenewer(
    { tls, caKey: ca.key, sentinel: null, httpTls: isShared ? tls : null, store: null },
    { clock: { wallMs: () => wallMs }, logger: silentLogger },
  );
  assert.ok(renew);
  const stored = () => readTlsMaterial(tls, { role: "member", name: "c1" });
  return {
    ca,
    tls,
    duckctl,
    stored,
    admin: () => readTlsMaterial({ ca: ca.cert, ...leafFiles(dir, { role: "client", name: "admin" }) }, {}),
    pollAt: async (days: number, fileProblem: string | null = null) => {
      wallMs = Math.round(START_MS + days * DAY_MS);
      return renew(await stored(), fileProblem);
    },
    mount: () => {
      renameSync(tls.cert, join(dir, "mounted"));
      symlinkSync(join(dir, "mounted"), tls.cert);
    },
  };
}

test("the member and admin certificates are renewed halfway, and after their expiry", async (t) => {
  const { pollAt, stored, admin } = await setUp(t);
  const before = await stored();
  assert.equal((await pollAt(198)).cert, before.cert);

  for (const day of [199, 1_000]) {
    const { own, identity, key } = await pollAt(day);

    assert.deepEqual([own.hosts, identity], [before.own.hosts, before.identity]);
    assert.notEqual(key, before.key);
    for (const each of [own, (await stored()).own, (await admin()).own])
      assert.equal(each.notAfterMs, START_MS + (day + 397) * DAY_MS);
  }
});

test("a ten-minute certificate causes no warning, even shortly before the poll that renews it", async (t) => {
  const { pollAt, admin } = await setUp(t, { lifetime: "10m" });

  assert.equal(needsOperator(await pollAt(0), START_MS + 305_000), false);
  assert.equal(isExpiryNear((await admin()).own, START_MS + 305_000), false);
  assert.equal(isExpiryNear((await admin()).own, START_MS + 500_000), true);
});

test("a certificate that cannot be replaced is renewed in memory, until an operator replaces it", async (t) => {
  const { pollAt, stored, mount, duckctl } = await setUp(t);
  mount();

  const renewed = await pollAt(400);

  assert.deepEqual([renewed.own.notAfterMs, renewed.renewal], [START_MS + 797 * DAY_MS, { problem: null }]);
  assert.equal((await stored()).own.notAfterMs, START_MS + 397 * DAY_MS);
  assert.equal((await pollAt(401)).cert, renewed.cert);
  await duckctl("issue", "member", "c1", "--host", "moved.test", "--replace");
  assert.equal((await pollAt(402)).own.hosts[0], "moved.test");
});

test("renewal in memory is a problem if another listener reads the file", async (t) => {
  const { pollAt, mount } = await setUp(t, { isShared: true });
  mount();

  assert.match((await pollAt(200)).renewal?.problem ?? "", /Cannot write .* http_tls/);
});

test("a missing or untrusted CA key is reported and changes no file", async (t) => {
  const { pollAt, stored, ca } = await setUp(t);
  const before = await stored();
  const next = await createAuthority({ cluster: "clusterduck", wallMs: START_MS });

  rmSync(ca.key);
  assert.match((await pollAt(200)).renewal?.problem ?? "", /ca\.key" does not exist/);
  writeFileSync(ca.key, next.key);
  assert.match((await pollAt(200)).renewal?.problem ?? "", /is not the key of a CA in/);
  assert.equal((await stored()).cert, before.cert);

  appendFileSync(ca.cert, next.cert);
  assert.deepEqual((await pollAt(200)).renewal, { problem: null });
  assert.notEqual((await stored()).own.issuer, before.own.issuer);
});

test("files that the next start would reject are reported, and renewal continues without writing them", async (t) => {
  const { pollAt, stored } = await setUp(t);

  const { cert, renewal } = await pollAt(200, "Cannot use TLS");

  assert.match(renewal?.problem ?? "", /would not start again/);
  assert.notEqual(cert, (await stored()).cert);
});

test("a CA that expires soon does not cause repeated renewals, and an expired one is reported", async (t) => {
  const { pollAt } = await setUp(t);

  const { cert } = await pollAt(3_640);

  assert.equal((await pollAt(3_649)).cert, cert);
  assert.match((await pollAt(3_900)).renewal?.problem ?? "", /the CA certificate expired/);
});

test("a certificate from a clock that was ahead is replaced, and a clock in the past replaces nothing", async (t) => {
  const { pollAt } = await setUp(t);
  await pollAt(1_000);

  const { own, cert } = await pollAt(1);

  assert.equal(own.notAfterMs, START_MS + 398 * DAY_MS);
  assert.equal((await pollAt(-1_000)).cert, cert);
});

test("a certificate from a third party's CA is renewed only with that CA's key, and only in memory", async (t) => {
  const { pollAt, stored, ca, tls } = await setUp(t);
  const { identity } = await stored();
  const unrelatedKey = readFileSync(ca.key);
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 -subj /CN=ours";
  execFileSync("openssl", [...request.split(" "), "-keyout", ca.key, "-out", ca.cert], { stdio: "ignore" });
  const ours = { cert: readFileSync(ca.cert, "utf8"), key: readFileSync(ca.key, "utf8") };
  const pair = await issueCertificate(ours, { identity, hosts: [], wallMs: Date.now() });
  await replaceKeyPairFiles(tls, pair);
  const day = (Date.now() - START_MS) / DAY_MS + 300;

  writeFileSync(ca.key, unrelatedKey);
  const unchanged = await pollAt(day);
  assert.deepEqual([unchanged.cert, unchanged.renewal], [pair.cert, undefined]);

  writeFileSync(ca.key, ours.key);
  const renewed = await pollAt(day);
  assert.notEqual(renewed.cert, pair.cert);
  assert.equal((await stored()).cert, pair.cert);
  rmSync(ca.key);
  assert.equal((await pollAt(day + 1)).cert, renewed.cert);
});

test("the files are usable after a replacement that was interrupted, or ran twice concurrently", async (t) => {
  const { pollAt, stored, tls } = await setUp(t);
  const [first, second] = [await stored(), await pollAt(200)];

  await assert.rejects(replaceKeyPairFiles({ ...tls, cert: join(tls.cert, "unwritable") }, first));
  assert.equal((await stored()).key.trim(), second.key.trim());
  writeFileSync(tls.cert, first.cert);
  assert.equal((await stored()).key, first.key);

  await Promise.all([first, second].map((pair) => replaceKeyPairFiles(tls, pair)));
  assert.equal(readFileSync(tls.key, "utf8"), (await stored()).key);
});
