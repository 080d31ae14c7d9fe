import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { parseConfigText } from "../../../common/config/load.js";
import { silentLogger as logger } from "../../../common/logging/logger.js";
import { DAY_MS } from "../../../common/text/duration.js";
import { createAuthority, renewAuthority } from "../../../common/tls/issue.js";
import type { KeyPair } from "../../../common/tls/issue.js";
import { readTlsOnce } from "../../../common/tls/source.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { EC_KEY, foreignCa, mountCertificate, mountSecret } from "../../../test/support/secret-volume.js";
import type { ControlContext } from "../../api/context.js";
import { ownCertificateProblems } from "../../api/status/problems/certificate-problems.js";
import { ownCertificate } from "./own-certificate.js";

const SELF_ISSUED = "tls: { ca: ca.crt }, ca_key: ca.key";

async function open(t: TestContext, ca: KeyPair, settings = SELF_ISSUED) {
  const dir = await temporaryFolder(t);
  const swap = ({ cert, key }: KeyPair) => mountSecret(dir, { "ca.crt": cert, "ca.key": key });
  swap(ca);
  const { coordinator } = parseConfigText(
    `coordinator: { id: duck-1, advertise: "duck-1.duck.test:7400", ${settings} }
transports: [{ type: raft, address: "127.0.0.9:9910", advertise: "[::2]:9910" }]`,
    join(dir, "c.yaml"),
  );
  assert.ok(coordinator.tls);
  const time = { days: 0, wallMs: () => Date.now() + time.days * DAY_MS };
  const tls = await readTlsOnce({
    config: coordinator.tls,
    expected: { role: "member", name: "duck-1" },
    clock: systemClock,
    logger,
    ...ownCertificate(coordinator, { clock: time, logger }),
  });
  const assertTrusted = () =>
    execFileSync("openssl", ["verify", "-purpose", "sslserver", "-CAfile", tls.config.ca], {
      input: tls.material.cert,
      stdio: "pipe",
    });
  return { dir, tls, time, swap, assertTrusted };
}

const ourCa = (cluster: string, days = 0) => createAuthority({ cluster, wallMs: Date.now() + days * DAY_MS });

test("a coordinator issues a certificate for all of its names, and writes no file", async (t) => {
  const { tls, dir } = await open(
    t,
    await ourCa("prod"),
    `${SELF_ISSUED}, tls_hosts: ["*.ui.test", 127.0.0.7]`,
  );

  assert.deepEqual(tls.material.identity, { role: "member", name: "duck-1", cluster: "prod" });
  assert.equal(
    tls.material.own.hosts.join(" "),
    "duck-1.duck.test ::2 127.0.0.1 127.0.0.9 *.ui.test 127.0.0.7 duck-1 localhost ::1",
  );
  assert.deepEqual(
    readdirSync(dir).filter((name) => !name.startsWith("..")),
    ["ca.crt", "ca.key"],
  );
  assert.equal(await tls.reload(), false);
});

test("the CA may have any common key type and key ID, and the certificate is renewed halfway", async (t) => {
  const keyId = (id: string) =>
    `${EC_KEY} -addext subjectKeyIdentifier=${id} -addext authorityKeyIdentifier=none`;
  const curves = ["384", "521"].map((bits) => EC_KEY.replace("256", bits));
  for (const options of ["rsa:2048", "ed25519", ...curves, keyId("01020304"), keyId("none")]) {
    const { tls, time, assertTrusted } = await open(t, foreignCa(options));
    assertTrusted();
    const { own } = tls.material;
    assert.equal(own.identity?.cluster, "clusterduck");

    time.days = 200;

    assert.deepEqual([await tls.reload(), await tls.reload()], [true, false], options);
    assert.ok(tls.material.own.notAfterMs > own.notAfterMs + 199 * DAY_MS);
    assert.deepEqual([tls.material.own.hosts, tls.material.renewal], [own.hosts, { problem: null }]);
  }
});

test("an intermediate CA needs its root", async (t) => {
  const root = foreignCa();
  const { cert, key } = foreignCa(EC_KEY, root);

  await assert.rejects(open(t, { cert, key }), /"sub" .* its root CA is missing/);
  (await open(t, { cert: cert + root.cert, key })).assertTrusted();
});

test("the certificate changes with the CA key, not with the trusted CAs", async (t) => {
  const [old, next] = [foreignCa(), foreignCa()];
  const { tls, swap, assertTrusted } = await open(t, old);
  const both = next.cert + old.cert;

  for (const [ca, isIssued] of [
    [{ ...old, cert: both }, false],
    [{ ...next, cert: both }, true],
    [next, false],
    [await ourCa("clusterduck"), true],
  ] as const) {
    const before = tls.material.cert;
    swap(ca);
    await tls.reload();

    assert.deepEqual([tls.material.ca, tls.material.cert !== before], [ca.cert, isIssued]);
    assertTrusted();
  }
});

test("an unusable new Secret changes nothing", async (t) => {
  const [ca, other] = [await ourCa("prod"), await ourCa("other")];
  const { tls, swap } = await open(t, ca);
  const { cert } = tls.material;

  for (const [broken, message] of [
    [{ ...ca, key: other.key }, /is not the key of a CA in/],
    [{ ...ca, cert: "" }, /contains no PEM certificate/],
    [other, /belongs to installation "other", but this is "prod"/],
  ] as const) {
    swap(broken);

    await assert.rejects(tls.reload(), { code: "CONFIG_INVALID", message });
    assert.deepEqual([tls.material.ca, tls.material.cert], [ca.cert, cert]);
  }
});

test("a coordinator starts with a CA that is not valid now, and recovers when it is renewed", async (t) => {
  for (const days of [-5_000, 1]) {
    const ca = await ourCa("prod", days);
    const { tls, swap, assertTrusted } = await open(t, ca);
    assert.throws(assertTrusted);

    swap(await renewAuthority(ca, { wallMs: Date.now() }));
    await tls.reload();

    assertTrusted();
  }
});

test("an automatic renewal keeps all names of a shared certificate", async (t) => {
  const ca = foreignCa();
  const files = mountCertificate(await temporaryFolder(t), ca, ["prod/member/duck-0", "prod/member/duck-1"]);
  const { tls, time } = await open(t, ca, `tls: ${JSON.stringify(files)}, ca_key: ca.key`);

  time.days = 50;

  assert.equal(await tls.reload(), true);
  assert.deepEqual([tls.material.identity.name, tls.material.own.names], ["duck-1", ["duck-0", "duck-1"]]);
});

test("the expiry warning of a shared certificate names this coordinator, and no duckctl command", async (t) => {
  const ca = foreignCa();
  const files = mountCertificate(await temporaryFolder(t), ca, ["prod/member/duck-0", "prod/member/duck-1"]);
  const {
    tls: { material },
    time,
  } = await open(t, ca, `tls: ${JSON.stringify(files)}`);
  const replica = { state: { conditions: new Map() } };
  const context = {
    coordinatorId: "duck-1",
    replica,
    tls: { ...time, material },
  } as unknown as ControlContext;
  assert.deepEqual(ownCertificateProblems(context), []);

  time.days = 80;

  const text = ownCertificateProblems(context)
    .map(({ message, hint }) => `${message}. ${hint}`)
    .join();
  assert.match(text, /member "duck-1" \(shared with 1 more\) expires in \w+\. Renew it with the tool/);
});

test("incomplete settings are refused", async (t) => {
  const ca = await ourCa("prod");
  for (const [settings, message] of [
    ["tls: { ca_file: ca.crt }", /coordinator.tls: has no certificate/],
    ["tls: { ca: ca.crt }, ca_key: lost.key", /lost.key" does not exist/],
    ["tls: { ca: a, cert: b, key: c }, tls_hosts: ui.test", /tls_hosts: applies only to/],
    [`${SELF_ISSUED}, tls_hosts: ["ui.test:8484"]`, /tls_hosts.* without a port/],
  ] as const)
    await assert.rejects(open(t, ca, settings), message);
});
