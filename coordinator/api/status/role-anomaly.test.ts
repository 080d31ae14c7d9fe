import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import type { Facts } from "../../../common/model/observation.js";
import type { NodeRecord } from "../../state/model.js";
import type { ControlContext } from "../context.js";
import { roleAnomalyOf } from "./role-anomaly.js";

const PRIMARY: Facts = {
  role: "primary",
  master_replid: "x",
  replica_lag_bytes: "10.0.0.2:1=0 10.0.0.3:1=0",
};
const REPLICA: Facts = { role: "replica", master_replid: "x", link: "connected", primary: "10.0.0.1:1" };

/** Describes `b:1` in a cluster with the primary `a:1` and the replica `c:1`. */
function describe(facts: Facts, primary: Facts = PRIMARY, more: Partial<NodeRecord> = {}): string {
  const factsByAddr: Readonly<Record<string, Facts>> = { "a:1": primary, "b:1": facts, "c:1": REPLICA };
  const node = (addr: string, ip: string) =>
    nodeRecord("cache", addr, {
      ip,
      role: factsByAddr[addr]?.["role"] === "primary" ? "primary" : "replica",
    });
  const nodes = [
    node("a:1", "10.0.0.1"),
    { ...node("b:1", "10.0.0.2"), ...more },
    node("c:1", "10.0.0.3"),
  ] as const;
  const replica = fakeReplica([], nodes);
  const chosen = { id: "1", cluster: "cache", from: null, to: "a:1", by: "", beganAtMs: 0 };
  const end = { atMs: 0, isDone: true, note: "", pauseMs: null };
  const context = {
    replica: { ...replica, state: { ...replica.state, failovers: new Map([["1", { ...chosen, end }]]) } },
    knowledge: { factsOf: ({ addr }: { addr: string }) => factsByAddr[addr] ?? {} },
  } as unknown as ControlContext;
  const { text = "", remedy = "" } = roleAnomalyOf(nodes[1], context) ?? {};
  return remedy === "" ? text : `${text}: ${remedy}`;
}

test("a correctly configured replica has no anomaly", () => {
  assert.equal(describe(REPLICA), "");
  assert.equal(describe({ ...REPLICA, primary: "another-name:1" }), "", "the data are the same");
});

test("a replica that is not in sync reports its lag or link state", () => {
  const lagging = { ...PRIMARY, replica_lag_bytes: "10.0.0.2:1=2100000 10.0.0.3:1=0" };
  assert.equal(describe(REPLICA, lagging), "2.1 MB behind");
  const lost = { ...REPLICA, link: "connect" };
  assert.equal(describe({ ...lost, lag_seconds: "75" }), "disconnected from 10.0.0.1:1 for 1 min 15 s");
  assert.equal(describe(lost), "waiting for the first sync from 10.0.0.1:1");
  assert.equal(describe({ ...lost, link: "sync" }), "in a full sync from 10.0.0.1:1");
});

test("a replica of a foreign server or of another replica is reported with a command that fixes it", () => {
  const fix = "redis-cli -h b -p 1 REPLICAOF a 1";
  assert.equal(
    describe({ ...REPLICA, primary: "10.0.0.9:1", master_replid: "y" }),
    `of 10.0.0.9:1, which is not in this cluster: ${fix}`,
  );
  assert.equal(
    describe({ ...REPLICA, primary: "10.0.0.3:1" }),
    `of 10.0.0.3:1, which is a replica itself: ${fix}`,
  );
});

test("a second primary is reported with a fix, and one that is down as replaced", () => {
  assert.equal(describe(PRIMARY), "in addition to a:1: redis-cli -h b -p 1 REPLICAOF a 1");
  assert.equal(describe(PRIMARY, PRIMARY, { state: "down" }), "replaced by a:1");
  const dead = { state: "down", isConclusive: true, role: "primary" } as const;
  assert.equal(describe(PRIMARY, PRIMARY, dead), "replaced by a:1");
});
