import assert from "node:assert/strict";
import { test } from "node:test";

import { directivesIn } from "../../common/redis/conf-file.js";
import { planTls } from "./tls.js";
import type { TlsFlags } from "./tls.js";

const planFor = (text: string, flags: TlsFlags) => planTls(directivesIn(text, "s.conf"), flags);
const FILES = 'dir /etc/redis\ntls-ca-cert-file ca.crt\ntls-cert-file "/a b.crt"\ntls-key-file /a.key\n';

test("sentinel.conf decides which connections use TLS, unless a flag does", () => {
  const uses = (conf: string, flags: TlsFlags = {}) => {
    const plan = planFor(conf, flags);
    return [plan.toRedis, ...[1, 2, 3].map((port) => plan.toSentinel(port))].map((tls) => tls !== false);
  };

  assert.deepEqual(uses(`${FILES}port 1`), [false, false, false, false]);
  assert.deepEqual(uses("port 1\ntls-port 2"), [false, false, true, false]);
  assert.deepEqual(uses("port 1\ntls-port 2\ntls-replication yes"), [true, false, true, true]);
  assert.deepEqual(uses("port 1\ntls-replication yes"), [true, false, false, false]);
  assert.deepEqual(uses("port 1\ntls-port 2", { tlsCa: "/ca" }), [false, false, true, false]);
  assert.deepEqual(uses("port 1\ntls-port 2", { tls: true }), [true, true, true, true]);
  assert.deepEqual(uses("", { tlsCa: "/ca" }), [true, true, true, true]);
});

test("certificates come from flags, then from Sentinel's client certificate, then from its server certificate", () => {
  const client = "tls-client-cert-file /c.crt\ntls-client-key-file /c.key\n";

  assert.deepEqual(planFor(FILES, { tls: true }).toRedis, {
    ca_file: "/etc/redis/ca.crt",
    cert_file: "/a b.crt",
    key_file: "/a.key",
  });
  assert.deepEqual(planFor(FILES + client, { tlsCa: "/ca" }).toRedis, {
    ca_file: "/ca",
    cert_file: "/c.crt",
    key_file: "/c.key",
  });
  assert.throws(
    () => planFor(`${FILES}tls-key-file-pass x`, { tls: true }),
    /tls-key-file-pass .* not supported/,
  );
  assert.throws(() => planFor(FILES, { tlsCert: "/x" }), /--tls-cert and --tls-key must be given together/);
  assert.throws(
    () => planFor("tls-port 1\ntls-ca-cert-dir /ca", {}),
    /tls-ca-cert-dir in sentinel\.conf is not supported/,
  );
});
