import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import type { Facts } from "../../../common/model/observation.js";
import type { NodeRecord } from "../../state/model.js";
import type { ControlContext } from "../context.js";
import { oddityOf } from "./role-text.js";

const PRIMARY: Facts = {
  role: "primary",
  master_replid: "x",
  replica_lag_bytes: "10.0.0.2:1=0 10.0.0.3:1=0",
};
const REPLICA: Facts = { role: "replica", master_replid: "x", link: "connected", primary: "10.0.0.1:1" };

/** What `b:1` is beside the primary `a:1` and the replica `c:1`. */
function wordsOf(facts: Facts, primary: Facts = PRIMARY, more: Partial<NodeRecord> = {}): string {
  const facted: Readonly<Record<string, Facts>> = { "a:1": primary, "b:1": facts, "c:1": REPLICA };
  const node = (addr: string, ip: string) =>
    nodeRecord("cache", addr, { ip, role: facted[addr]?.["role"] === "primary" ? "primary" : "replica" });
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
    knowledge: { factsOf: ({ addr }: { addr: string }) => facted[addr] ?? {} },
  } as unknown as ControlContext;
  const { words = "", remedy = "" } = oddityOf(nodes[1], context) ?? {};
  return remedy === "" ? words : `${words}: ${remedy}`;
}

test("a replica that follows as it should is nothing to speak of", () => {
  assert.equal(wordsOf(REPLICA), "");
  assert.equal(wordsOf({ ...REPLICA, primary: "another-name:1" }), "", "the data are the same");
});

test("a replica that is not in sync tells what it lacks", () => {
  const lagging = { ...PRIMARY, replica_lag_bytes: "10.0.0.2:1=2100000 10.0.0.3:1=0" };
  assert.equal(wordsOf(REPLICA, lagging), "2.1 MB behind");
  const lost = { ...REPLICA, link: "connect" };
  assert.equal(wordsOf({ ...lost, lag_seconds: "75" }), "disconnected from 10.0.0.1:1 for 1 min 15 s");
  assert.equal(wordsOf(lost), "waiting for the first sync from 10.0.0.1:1");
  assert.equal(wordsOf({ ...lost, link: "sync" }), "in a full sync from 10.0.0.1:1");
});

test("a replica of a stranger or of another replica is named, with the command that mends it", () => {
  const mend = "redis-cli -h b -p 1 REPLICAOF a 1";
  assert.equal(
    wordsOf({ ...REPLICA, primary: "10.0.0.9:1", master_replid: "y" }),
    `of 10.0.0.9:1, which is not in this cluster: ${mend}`,
  );
  assert.equal(
    wordsOf({ ...REPLICA, primary: "10.0.0.3:1" }),
    `of 10.0.0.3:1, which is a replica itself: ${mend}`,
  );
});

test("a second primary is told with what mends it, and a silent one as what it was", () => {
  assert.equal(wordsOf(PRIMARY), "in addition to a:1: redis-cli -h b -p 1 REPLICAOF a 1");
  assert.equal(wordsOf(PRIMARY, PRIMARY, { state: "down" }), "replaced by a:1");
  const dead = { state: "down", isConclusive: true, role: "primary" } as const;
  assert.equal(wordsOf(PRIMARY, PRIMARY, dead), "replaced by a:1");
});
