import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../load.js";
import type { EtcdConfig } from "./store.js";

function storeOf(etcd: string): EtcdConfig | null {
  return parseConfigText(`coordinator: {store: {etcd: ${etcd}}}`, "/etc/duck/a.yaml", {}).coordinator.store;
}

test("etcd endpoints use etcdctl's syntax, and https enables TLS", () => {
  const plain = { tls: null, user: null, prefix: "/clusterduck" };
  assert.deepEqual(storeOf("{endpoints: 'e1:2379'}"), { ...plain, endpoints: ["e1:2379"] });
  assert.deepEqual(storeOf("{endpoints: ['https://[::1]:2379/', 'e2:2379'], prefix: /other}"), {
    ...plain,
    endpoints: ["[::1]:2379", "e2:2379"],
    tls: { ca: null, own: null },
    prefix: "/other",
  });
  assert.equal(parseConfigText("clusters: {}", "a.yaml", {}).coordinator.store, null);
});

test("etcd's certificate and password paths are resolved against the configuration's directory", () => {
  const found = storeOf(
    "{endpoints: 'e:1', tls: {ca: ca.crt, cert: c.crt, key: c.key}, user: u, password_file: p}",
  );

  assert.deepEqual(found?.tls, {
    ca: "/etc/duck/ca.crt",
    own: { cert: "/etc/duck/c.crt", key: "/etc/duck/c.key" },
  });
  assert.deepEqual(found.user, { name: "u", passwordFile: "/etc/duck/p" });
});

test("compaction can be left to etcd", () => {
  assert.equal(storeOf("{endpoints: 'e:1', compact: false}")?.compacts, false);
});

test("incomplete or invalid etcd settings are rejected", () => {
  assert.throws(() => storeOf("{endpoints: []}"), /is empty: list the etcd endpoints/);
  assert.throws(() => storeOf("{endpoints: 'e1'}"), /is not a valid endpoint: use host:port/);
  assert.throws(() => storeOf("{endpoints: 'e:1', user: u}"), /has only one of user and password_file/);
  assert.throws(() => storeOf("{endpoints: 'e:1', tls: {cert: c}}"), /has only one of cert and key/);
  assert.throws(
    () => storeOf("{endpoints: 'e:1', prefix: duck}"),
    /is not a valid key prefix: use one such as/,
  );
});
