/** Proxyless gRPC: clients get their nodes from a coordinator over xDS. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Client, credentials, status } from "@grpc/grpc-js";
import { register } from "@grpc/grpc-js-xds";

import { parseAddress } from "../../common/model/address.js";
import { findControlSocket } from "../../common/net/local-socket.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { callForPort, startGrpcServer } from "../support/grpc-echo.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

test("a gRPC client discovers a cluster's nodes over xDS, and follows changes of the rotation", async (t) => {
  const [first, second, third] = [
    await startGrpcServer(t),
    await startGrpcServer(t),
    await startGrpcServer(t),
  ];
  const addrOf = ({ port }: { readonly port: number }): string => `127.0.0.1:${port}`;
  const tier = await startTestTier({
    yaml: `
clusters:
  rpc:
    type: grpc
    nodes: ["${addrOf(first)}", "${addrOf(second)}"]
    pass_without_checks: true
    balancers: [{type: envoy, name: edge}]
`,
  });
  atEnd(t, () => tier.stop());
  const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
  process.env["GRPC_XDS_BOOTSTRAP_CONFIG"] = JSON.stringify({
    xds_servers: [
      {
        server_uri: `unix:${findControlSocket(parseAddress(tier.coordinator.grpcAddress)) ?? ""}`,
        channel_creds: [{ type: "insecure" }],
        server_features: ["xds_v3"],
      },
    ],
    node: { id: "app1", cluster: "edge", locality: {} },
  });
  register();
  const client = new Client("xds:///rpc", credentials.createInsecure());
  atEnd(t, () => client.close());
  const answers = async (): Promise<string> => {
    const seen = new Set<string>();
    for (let call = 0; call < 12; call++) seen.add(await callForPort(client));
    return [...seen].sort().join();
  };
  const portsOf = (...servers: readonly { readonly port: number }[]): string =>
    servers
      .map(({ port }) => String(port))
      .sort()
      .join();
  await until(async () => (await answers()) === portsOf(first, second), "calls at both nodes");

  // The client is not listed as a proxy, so `wait balancers` does not wait for it.
  assert.doesNotMatch((await tier.duckctl("balancers", "list")).out, /app1/);

  await duckctl("nodes", "add", "rpc", addrOf(third));
  await until(async () => (await answers()) === portsOf(first, second, third), "calls at the new node");
  await duckctl("nodes", "drain", "rpc", addrOf(first), "--yes");
  await until(async () => (await answers()) === portsOf(second, third), "no more calls at the drained node");
  await duckctl("nodes", "remove", "rpc", addrOf(second), "--yes");
  await until(async () => (await answers()) === portsOf(third), "no more calls at the removed node");
  await tier.restart();
  assert.equal(await answers(), portsOf(third));
  await duckctl("nodes", "undrain", "rpc", addrOf(first));
  await until(async () => (await answers()) === portsOf(first, third), "calls at the node that is back");

  // The last subscriber leaves, then a new one subscribes.
  client.close();
  const next = new Client("xds:///rpc", credentials.createInsecure());
  atEnd(t, () => next.close());
  assert.match(await callForPort(next), new RegExp(`^(${first.port}|${third.port})$`));
  const without = join(tier.folder, "without.yaml");
  await writeFile(
    without,
    `clusters: {other: {type: grpc, nodes: ["${addrOf(second)}"], balancers: [{type: envoy, name: edge}]}}`,
  );
  await duckctl("config", "apply", without, "--yes");
  await until(async () => {
    const error = await callForPort(next).then(
      () => null,
      (thrown: { readonly code: number }) => thrown.code,
    );
    return error === status.UNAVAILABLE;
  }, "calls to the removed cluster fail as unavailable");
});
