/** What the Consul API lists, and in which form. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { catalogClusterOf, startConsulApi } from "../../../test/support/consul-api.js";

type Fields = Readonly<Record<string, unknown>>;
type Entry = { readonly Node: Fields; readonly Service: Fields; readonly Checks: readonly Fields[] };

const CLUSTERS = {
  web: catalogClusterOf(
    {
      "10.0.0.2:80": { isInRotation: false, attributes: { zone: "b" } },
      "10.0.0.1:80": { weight: 3, tags: ["Blue"], attributes: { zone: "a", url: "http://x" } },
      "10.0.0.3:80": { isInRotation: false, isInMaintenance: true, weight: 0 },
    },
    ["http"],
  ),
  db: catalogClusterOf({ "10.0.0.1:5432": { role: "primary" }, "10.0.0.2:5432": { role: "replica" } }),
  empty: catalogClusterOf({}),
};

test("an instance has Consul's fields, and a check that Traefik and Fabio can match to it", async (t) => {
  const { read } = await serve(t);

  const [entry] = await read<Entry[]>("health/service/web");
  const [row] = await read<Fields[]>("catalog/service/web");

  const [id, host, tags] = ["web:10.0.0.1:80", "10.0.0.1", ["http", "Blue"]];
  const [Meta, indexes] = [
    { url: "http://x", zone: "a" },
    { CreateIndex: 1, ModifyIndex: 1 },
  ];
  const ID = String(entry?.Node["ID"]);
  assert.match(ID, /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
  const TaggedAddresses = { lan: host, wan: host, lan_ipv4: host, wan_ipv4: host };
  const node = { ID, Node: id, Address: host, Datacenter: "dc1", TaggedAddresses, ...indexes };
  const endpoints = { lan_ipv4: { Address: host, Port: 80 }, wan_ipv4: { Address: host, Port: 80 } };
  const [Weights, Proxy] = [
    { Passing: 3, Warning: 1 },
    { MeshGateway: {}, Expose: {} },
  ];
  assert.deepEqual(entry, {
    Node: { ...node, Meta },
    Service: {
      ID: id,
      Service: "web",
      Tags: tags,
      Address: host,
      TaggedAddresses: endpoints,
      Meta,
      Port: 80,
      Weights,
      EnableTagOverride: false,
      Proxy,
      Connect: {},
      ...indexes,
    },
    Checks: [
      {
        Node: id,
        CheckID: `service:${id}`,
        Name: "Service 'web' check",
        Status: "passing",
        Notes: "",
        Output: "In rotation",
        ServiceID: id,
        ServiceName: "web",
        ServiceTags: tags,
        Type: "",
        Definition: {},
        ...indexes,
      },
    ],
  });
  assert.deepEqual(row, {
    ...node,
    NodeMeta: Meta,
    ServiceKind: "",
    ServiceID: id,
    ServiceName: "web",
    ServiceTags: tags,
    ServiceAddress: host,
    ServiceTaggedAddresses: endpoints,
    ServiceWeights: Weights,
    ServiceMeta: Meta,
    ServicePort: 80,
    ServiceEnableTagOverride: false,
    ServiceProxy: Proxy,
    ServiceConnect: {},
  });
});

test("all nodes are listed, only those in rotation pass, and maintenance has Consul's check", async (t) => {
  const { read } = await serve(t);

  const checks = await read<Fields[]>("health/checks/web");

  assert.deepEqual(
    checks.map(({ CheckID, Name, Status }) => [CheckID, Name, Status]),
    [
      ["service:web:10.0.0.1:80", "Service 'web' check", "passing"],
      ["service:web:10.0.0.2:80", "Service 'web' check", "critical"],
      ["_service_maintenance:web:10.0.0.3:80", "Service Maintenance Mode", "critical"],
    ],
  );
  assert.deepEqual(await read("catalog/services"), {
    db: ["primary", "replica"],
    empty: [],
    web: ["Blue", "http"],
  });
  assert.equal(new Set((await read<Fields[]>("catalog/nodes")).map(({ ID }) => ID)).size, 5);
});

test("parameters select as they do in Consul", async (t) => {
  const { read } = await serve(t);
  const counts = {
    "health/service/web?passing": 1,
    "health/service/web?passing=1": 1,
    "health/service/web?passing=True": 1,
    "health/service/web?passing=false": 3,
    "health/service/WEB?stale=&dc=DC1&near=_agent&ns=default&filter=": 3,
    "health/service/web?tag=http&consistent=1": 3,
    "health/service/web?tag=http&tag=BLUE": 1,
    "health/service/web?tag=": 0,
    "health/service/web?node-meta=zone:b": 1,
    "health/service/web?node-meta=zone:b&node-meta=url:http://x": 0,
    "health/service/web?node-meta=url%3Ahttp%3A%2F%2Fx": 1,
    "health/service/db?tag=primary": 1,
    "health/service/unknown": 0,
    "health/service/constructor": 0,
    "health/state/any": 5,
    "health/state/passing": 3,
    "health/state/critical": 2,
    "health/state/warning": 0,
    "catalog/service/web?passing": 3,
    "catalog/service/web?tag=blue": 1,
    "catalog/nodes?node-meta=zone:a": 1,
  };

  for (const [path, count] of Object.entries(counts))
    assert.equal((await read<Fields[]>(path)).length, count, path);
  assert.deepEqual(await read("catalog/services?node-meta=zone:b"), { web: ["http"] });
});

test("clusters whose names differ only in case stay separate services", async (t) => {
  const { read, publish } = await startConsulApi(t);
  publish({ web: catalogClusterOf({ "10.0.0.1:80": {} }), Web: catalogClusterOf({ "10.0.0.2:80": {} }) });
  const hostsOf = async (name: string): Promise<unknown> =>
    (await read<Fields[]>(`catalog/service/${name}`)).map(({ Address }) => Address);

  assert.deepEqual(await Promise.all(["web", "Web", "WEB"].map(hostsOf)), [
    ["10.0.0.1"],
    ["10.0.0.2"],
    ["10.0.0.1"],
  ]);
});

test("IPv6 addresses, host names and sockets are listed, but not the loopback nodes of other hosts", async (t) => {
  const { read, publish } = await startConsulApi(t);
  publish({
    web: catalogClusterOf({
      "127.0.0.1:80": { networkIdentity: "this-host" },
      "127.0.0.1:81": { networkIdentity: "other-host" },
      "[fd00::1]:80": {},
      "app.example.org.:443": {},
      "unix:/run/app.sock": { networkIdentity: "this-host" },
    }),
  });

  const entries = await read<Entry[]>("health/service/web");

  assert.deepEqual(
    entries.map(({ Service: { ID, Address, Port, SocketPath } }) => [ID, Address, Port, SocketPath]),
    [
      ["web:127.0.0.1:80", "127.0.0.1", 80, undefined],
      ["web:fd00::1:80", "fd00::1", 80, undefined],
      ["web:app.example.org.:443", "app.example.org", 443, undefined],
      ["web:unix:/run/app.sock", "", 0, "/run/app.sock"],
    ],
  );
});

test("Meta has only keys that Consul accepts, and marks a backup node", async (t) => {
  const { read, publish } = await startConsulApi(t);
  const attributes = {
    "a.b": "dotted",
    a_b: "valid",
    "a~b": "later",
    "consul-x": "reserved",
    "c d": "spaced",
  };
  publish({ web: catalogClusterOf({ "10.0.0.1:80": { attributes, isBackup: true } }) });

  const [entry] = await read<Entry[]>("health/service/web");

  assert.deepEqual(entry?.Service["Meta"], {
    a_b: "valid",
    c_d: "spaced",
    consul_x: "reserved",
    backup: "true",
  });
});

test("a change of a cluster's tags reaches its unchanged nodes", async (t) => {
  const { read, publish } = await serve(t);
  await read("catalog/services");

  publish({ db: { ...CLUSTERS.db, tags: ["sql"] } });

  assert.deepEqual(await read("catalog/services"), { db: ["primary", "replica", "sql"] });
});

async function serve(t: TestContext): ReturnType<typeof startConsulApi> {
  const api = await startConsulApi(t);
  api.publish(CLUSTERS);
  return api;
}
