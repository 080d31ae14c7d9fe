import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import type { FailoverRecord } from "../failover/model.js";
import type { NodeRecord, StateView } from "../model.js";
import { balancerView } from "../../render/balancer-view.js";

const FRONTENDS = {
  writes: { bind: [":6380"], options: [], cluster: "cache", role: "primary" },
  reads: { bind: [":6381"], options: [], cluster: "cache", role: "replica" },
} as const;

/** The nodes in rotation behind each frontend. "*" marks a backup. */
function inUse(
  nodes: readonly NodeRecord[],
  chosen?: string,
  index?: number,
): Readonly<Record<string, readonly string[]>> {
  const config = haproxyConfig({ clusters: ["cache"], frontends: FRONTENDS });
  const replica = fakeReplica([config], nodes);
  const place = index === undefined ? {} : { index };
  const end = { atMs: 0, isDone: true, note: "", pauseMs: null, ...place };
  const failover: FailoverRecord = {
    id: "1",
    cluster: "cache",
    from: null,
    to: chosen ?? "",
    by: "",
    beganAtMs: 0,
    end,
  };
  const failovers = new Map(chosen === undefined ? [] : [["1", failover]]);
  const { clusters } = balancerView(
    Object.create(replica.state, { failovers: { value: failovers } }) as StateView,
    config,
  );
  return Object.fromEntries(
    clusters.map((cluster) => [
      cluster.name,
      cluster.nodes
        .filter(({ place }) => place === "in")
        .map(({ addr, attributes }) => (attributes["backup"] === true ? `${addr}*` : addr)),
    ]),
  );
}

const primary = nodeRecord("cache", "a:1", { role: "primary", cutIndex: 5 });
const replica = nodeRecord("cache", "b:1", { role: "replica" });
const dead = { state: "down", heldState: "down" } as const;

test("writes go to the primary, and reads go to the replicas with the primary as backup", () => {
  assert.deepEqual(inUse([primary, replica]), { writes: ["a:1"], reads: ["a:1*", "b:1"] });
  assert.deepEqual(inUse([{ ...primary, ...dead }, replica]), { writes: [], reads: ["b:1"] });
});

test("safeguards never send writes to a dead primary, withhold them from a live one, or split them between two", () => {
  const back = nodeRecord("cache", "c:1", { role: "primary", cutIndex: 9 });

  for (const rule of ["panic", "budget", "pace"] as const) {
    const held = { place: "in", rule, sinceMs: 0 } as const;
    assert.deepEqual(inUse([{ ...primary, ...dead, rotation: held }, replica])["writes"], [], rule);
  }
  const damped = { place: "out", rule: "damping", sinceMs: 0 } as const;
  assert.deepEqual(inUse([{ ...primary, rotation: damped }, replica])["writes"], ["a:1"]);
  assert.deepEqual(inUse([primary, back])["writes"], ["a:1"]);
  assert.deepEqual(inUse([primary, back], "c:1")["writes"], ["c:1"], "a failover promoted it");
});

test("writes follow a failover immediately, until later checks contradict it", () => {
  assert.deepEqual(inUse([primary, replica], "b:1", 6)["writes"], ["b:1"]);
  assert.deepEqual(inUse([primary, { ...replica, cutIndex: 7 }], "b:1", 6)["writes"], ["a:1"]);
  assert.deepEqual(inUse([primary, { ...replica, ...dead }], "b:1", 6)["writes"], ["a:1"]);
});

test("all nodes get traffic while none has reported a role", () => {
  const silent = [nodeRecord("cache", "a:1"), nodeRecord("cache", "b:1")];

  assert.deepEqual(inUse(silent), { writes: ["a:1", "b:1"], reads: ["a:1", "b:1"] });
});
