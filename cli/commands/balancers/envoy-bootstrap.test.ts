import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";

import { envoyBootstrap } from "./envoy-bootstrap.js";

const SETTINGS = { balancer: "edge", proxy: "e1", admin: null, tlsFolder: null };

type EnvoyAddress = { readonly socket_address: { readonly address: string; readonly port_value: number } };
type Bootstrap = {
  readonly node: Readonly<Record<string, string>>;
  readonly admin?: { readonly address: EnvoyAddress };
  readonly static_resources: {
    readonly clusters: readonly {
      readonly type: string;
      readonly transport_socket?: unknown;
      readonly load_assignment: {
        readonly endpoints: readonly {
          readonly lb_endpoints: readonly { readonly endpoint: { readonly address: EnvoyAddress } }[];
        }[];
      };
    }[];
  };
};

test("the bootstrap file lists every coordinator, and uses DNS only if an address has a host name", () => {
  const coordinators = ["10.0.0.1:7400", "[2001:db8::2]:7400"];

  const file = parse(envoyBootstrap({ ...SETTINGS, coordinators, admin: "127.0.0.1:9901" })) as Bootstrap;
  const named = parse(envoyBootstrap({ ...SETTINGS, coordinators: ["c1.example:7400"] })) as Bootstrap;

  const [cluster] = file.static_resources.clusters;
  const hosts = cluster?.load_assignment.endpoints[0]?.lb_endpoints.map(
    ({ endpoint }) => endpoint.address.socket_address.address,
  );
  assert.deepEqual(hosts, ["10.0.0.1", "2001:db8::2"]);
  assert.deepEqual(file.node, { id: "e1", cluster: "edge" });
  assert.equal(file.admin?.address.socket_address.port_value, 9901);
  assert.deepEqual([cluster?.type, named.static_resources.clusters[0]?.type], ["STATIC", "STRICT_DNS"]);
  assert.equal(cluster?.transport_socket, undefined);
});

test("certificate paths match the file names that `duckctl tls issue` writes", () => {
  const text = envoyBootstrap({ ...SETTINGS, coordinators: ["10.0.0.1:7400"], tlsFolder: "/etc/tls" });

  for (const file of ["/etc/tls/ca.crt", "/etc/tls/balancer-edge.crt", "/etc/tls/balancer-edge.key"])
    assert.ok(text.includes(JSON.stringify(file)), file);
});
