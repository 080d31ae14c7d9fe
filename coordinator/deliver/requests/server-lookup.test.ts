import assert from "node:assert/strict";
import { test } from "node:test";

import { hostRequestsIn } from "../../../agent/appliers/envoy/host-requests.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { serverLookupOf } from "./server-lookup.js";

const { state } = new ScriptedState(`
  web: {type: http, nodes: ["10.0.0.1:80", "[fd00::1]:80", "unix:/run/web.sock"]}
  web-admin: {type: http, nodes: ["10.0.0.1:80"]}
  raw: {type: tcp, nodes: ["10.0.0.1:80"]}
balancers:
  haproxy: {type: haproxy, deliver: agents, clusters: [web, web-admin]}
  envoy: {type: envoy, clusters: [web, raw], frontends: {web: {bind: 80}, raw: {bind: 81}}}`);
const lookupOf = (name: string) => serverLookupOf(state, state.config.value.balancers[name] ?? assert.fail());

test("a server in several clusters counts for the cluster of its backend, or of the backend's copy", () => {
  const backends = ["web", "web:checked", "web-admin", "web-admin:checked", "other"];

  const clusters = backends.map(
    (backend) => lookupOf("haproxy")({ backend, server: "10.0.0.1:80" })?.cluster,
  );

  assert.deepEqual(clusters, ["web", "web", "web-admin", "web-admin", undefined]);
});

test("Envoy's hosts count with every kind of address, but not in TCP mode", () => {
  const hosts = ["web::[fd00::1]:80", "web::/run/web.sock", "raw::10.0.0.1:80"];

  const { servers } = hostRequestsIn(hosts.map((host) => `${host}::rq_total::3`).join("\n"));

  assert.deepEqual(
    servers.map((each) => lookupOf("envoy")(each)?.addr),
    ["[fd00::1]:80", "unix:/run/web.sock", undefined],
  );
});
