import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { nodeKey } from "../../../common/model/node.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { catalogClusterOf } from "./catalog-nodes.js";
import { serviceNodesOf } from "./service-nodes.js";

const ROLE_CHECK = "{type: http, roles: {primary: /primary, replica: /replica}}";
const OUT = { rotation: { place: "out", rule: "state", sinceMs: 0 } } as const;

test("the catalog lists every node, and those that get traffic are in rotation", () => {
  const overlay = (kind: "drain" | "spare") => ({ ...OUT, overlay: { kind, reason: "", untilMs: null } });
  const { nodes } = discover("type: tcp", [
    nodeRecord("web", "healthy:1"),
    nodeRecord("web", "panic:1", { state: "down", rotation: { place: "in", rule: "panic", sinceMs: 0 } }),
    nodeRecord("web", "down:1", { state: "down", ...OUT }),
    nodeRecord("web", "new:1", { state: "unknown", heldState: "unknown", ...OUT }),
    nodeRecord("web", "weightless:1", { attributes: { weight: 0 } }),
    nodeRecord("web", "drained:1", overlay("drain")),
    nodeRecord("web", "spare:1", overlay("spare")),
  ]);

  assert.equal(nodes.length, 7);
  assert.deepEqual(
    nodes.filter((node) => node.isInRotation).map(({ addr }) => addr),
    ["healthy:1", "panic:1"],
  );
  assert.deepEqual(
    nodes.filter((node) => node.isInMaintenance).map(({ addr }) => addr),
    ["drained:1"],
  );
});

test("only the node that DNS returns as the primary has that role", () => {
  const rolesOf = (...records: readonly NodeRecord[]) =>
    discover("type: redis", records).nodes.map(({ role }) => role);
  const primary = nodeRecord("web", "a:1", { role: "primary" });
  const replica = nodeRecord("web", "b:1", { role: "replica" });
  const dead = { state: "down", heldState: "down", ...OUT } as const;

  assert.deepEqual(rolesOf(primary, replica, { ...primary, addr: "c:1", cutIndex: 99 }), [
    "primary",
    "replica",
    null,
  ]);
  assert.deepEqual(rolesOf({ ...primary, ...dead }, { ...replica, ...dead }), [null, "replica"]);
  assert.deepEqual(rolesOf(nodeRecord("web", "a:1"), nodeRecord("web", "b:1")), [null, null]);
});

test("with roles from checks, two nodes that claim to be the primary have no role", () => {
  const rolesOf = (...addrs: readonly string[]) =>
    discover(
      "type: http",
      addrs.map((addr) => nodeRecord("web", addr, { role: "primary" })),
      ROLE_CHECK,
    ).nodes.map(({ role }) => role);

  assert.deepEqual([rolesOf("a:1"), rolesOf("a:1", "b:1")], [["primary"], [null, null]]);
});

test("agents without the catalog get only the tags that DNS can select, up to a limit", () => {
  const long = Array.from({ length: 20 }, (_, at) => `${at}`.padEnd(60, "x"));
  const { serving } = discover("type: tcp, tags: [Shared, a=b]", [
    nodeRecord("web", "a:1", { tags: ["v1.2", "a b"], attributes: { tags: "primary,c" } }),
    nodeRecord("web", "b:1", { tags: long }),
  ]);

  assert.deepEqual(
    serving.map(({ tags }) => tags),
    [["v1.2", "c", "shared"], long.slice(0, 8)],
  );
});

function discover(settings: string, records: readonly NodeRecord[], check = "{type: tcp}") {
  const yaml = `clusters: {web: {${settings}, health_checks: [${check}]}}`;
  const value = parseConfigText(yaml, "a.yaml", {}).replicated;
  const cluster = value.clusters["web"] ?? assert.fail("no cluster");
  const nodes = new Map(records.map((record) => [nodeKey(record), record]));
  const state = { config: { value }, nodes, failovers: new Map(), agents: new Map(), members: new Map() };
  const context = { state: state as never, networkIdentity: "ours", nowMs: 60_000 };
  const serving = serviceNodesOf(cluster, records, context).nodes;
  return {
    serving: [...serving.values()],
    nodes: [...catalogClusterOf(cluster, records, serving, context).nodes.values()],
  };
}
