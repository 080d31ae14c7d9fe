import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { nodeKey } from "../../../common/model/node.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { targetGroupsOf } from "./prometheus-targets.js";

const DOWN = {
  state: "down",
  heldState: "down",
  rotation: { place: "out", rule: "state", sinceMs: 0 },
} as const;

test("a node in any state is a target, with its facts as meta labels", () => {
  const overlay = { kind: "maintenance", reason: "", untilMs: null } as const;
  const attributes = { weight: 3, "app.version": "1.10", api_token: "hunter2" };
  const node = nodeRecord("web", "[::1]:80", { ...DOWN, overlay, attributes, zone: "east", tags: ["b"] });

  assert.deepEqual(groupsOf("type: http, tags: [a]", node, nodeRecord("web", "unix:/run/a.sock")), [
    {
      targets: ["[::1]:80"],
      labels: {
        __meta_clusterduck_cluster: "web",
        __meta_clusterduck_cluster_type: "http",
        __meta_clusterduck_host: "[::1]",
        __meta_clusterduck_port: "80",
        __meta_clusterduck_state: "down",
        __meta_clusterduck_in_rotation: "false",
        __meta_clusterduck_override: "maintenance",
        __meta_clusterduck_role: "",
        __meta_clusterduck_zone: "east",
        __meta_clusterduck_tags: ",a,b,",
        __meta_clusterduck_attribute_app_version: "1.10",
        __meta_clusterduck_attribute_weight: "3",
      },
    },
  ]);
});

test("an attribute keeps its label when another one has a similar name", () => {
  const attributes = { "a-b": "dash", a_b: "exact", "a.b": "dot" };
  const [group] = groupsOf("type: tcp", nodeRecord("web", "a:1", { attributes }));

  assert.equal(group?.labels["__meta_clusterduck_attribute_a_b"], "exact");
});

test("only the node that gets writes has the role primary", () => {
  const rolesOf = (cluster: string, ...records: readonly NodeRecord[]) =>
    groupsOf(cluster, ...records).map(({ labels }) => labels["__meta_clusterduck_role"]);
  const primary = nodeRecord("web", "a:1", { role: "primary" });
  const replica = nodeRecord("web", "b:1", { role: "replica" });
  const checked = "type: tcp, health_checks: [{type: http, roles: {primary: /primary, replica: /replica}}]";

  for (const cluster of ["type: redis", checked])
    assert.deepEqual(rolesOf(cluster, { ...primary, addr: "c:1", ...DOWN }, primary, replica), [
      "",
      "primary",
      "replica",
    ]);
  assert.deepEqual(rolesOf(checked, primary, { ...primary, addr: "c:1" }), ["", ""]);
});

test("the zone is that of the node's agent, even if the agent connected after the last decision", () => {
  const [group] = groupsOf("type: tcp", nodeRecord("web", "local:1", { zone: "" }));

  assert.equal(group?.labels["__meta_clusterduck_zone"], "west");
});

function groupsOf(cluster: string, ...records: readonly NodeRecord[]) {
  const value = parseConfigText(`clusters: {web: {${cluster}}}`, "a.yaml", {}).replicated;
  const state = {
    config: { value },
    nodes: new Map(records.map((record) => [nodeKey(record), record])),
    failovers: new Map(),
    agents: new Map([["a1", { zone: "west" }]]),
  };
  const options = {
    isGuest: false,
    localAgentOf: ({ addr }: NodeRecord) => (addr === "local:1" ? "a1" : null),
  };
  return [...targetGroupsOf(state as never, value.clusters["web"] ?? assert.fail("no cluster"), options)];
}
