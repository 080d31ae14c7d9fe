import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";

import { envoyBootstrap } from "./envoy-bootstrap.js";

const WISH = { balancer: "edge", proxy: "e1", admin: null, tlsFolder: null };

type Place = { readonly socket_address: { readonly address: string; readonly port_value: number } };
type Bootstrap = {
  readonly node: Readonly<Record<string, string>>;
  readonly admin?: { readonly address: Place };
  readonly static_resources: {
    readonly clusters: readonly {
      readonly type: string;
      readonly transport_socket?: unknown;
      readonly load_assignment: {
        readonly endpoints: readonly {
          readonly lb_endpoints: readonly { readonly endpoint: { readonly address: Place } }[];
        }[];
      };
    }[];
  };
};

test("the file names every coordinator, and looks names up only where there are some", () => {
  const coordinators = ["10.0.0.1:7400", "[2001:db8::2]:7400"];

  const file = parse(envoyBootstrap({ ...WISH, coordinators, admin: "127.0.0.1:9901" })) as Bootstrap;
  const named = parse(envoyBootstrap({ ...WISH, coordinators: ["c1.example:7400"] })) as Bootstrap;

  const [cluster] = file.static_resources.clusters;
  const places = cluster?.load_assignment.endpoints[0]?.lb_endpoints.map(
    ({ endpoint }) => endpoint.address.socket_address.address,
  );
  assert.deepEqual(places, ["10.0.0.1", "2001:db8::2"]);
  assert.deepEqual(file.node, { id: "e1", cluster: "edge" });
  assert.equal(file.admin?.address.socket_address.port_value, 9901);
  assert.deepEqual([cluster?.type, named.static_resources.clusters[0]?.type], ["STATIC", "STRICT_DNS"]);
  assert.equal(cluster?.transport_socket, undefined);
});

test("certificates are looked for where `duckctl tls issue` calls them so", () => {
  const text = envoyBootstrap({ ...WISH, coordinators: ["10.0.0.1:7400"], tlsFolder: "/etc/tls" });

  for (const file of ["/etc/tls/ca.crt", "/etc/tls/balancer-edge.crt", "/etc/tls/balancer-edge.key"])
    assert.ok(text.includes(JSON.stringify(file)), file);
});
