import assert from "node:assert/strict";
import { test } from "node:test";

import { announcementsOf } from "../announcements.js";
import { KnownClusters, clientEndpoint } from "../known-clusters.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import type { FailoverRecord } from "../../../../coordinator/state/failover/model.js";
import type { NodeRecord, StateView } from "../../../../coordinator/state/model.js";
import { serverReport } from "./server-reports.js";
import { masterGroups } from "./master-groups.js";

const DEAD = { state: "down", heldState: "down", isConclusive: true } as const;

function stateOf(
  nodes: Readonly<Record<string, Partial<NodeRecord>>>,
  failovers: readonly Partial<FailoverRecord>[] = [],
): StateView {
  const records = Object.entries(nodes).map(([addr, changes]) => nodeRecord("cache", addr, changes));
  return {
    atMs: 1_000_000,
    nodes: new Map(records.map((each) => [`cache/${each.addr}`, each])),
    failovers: new Map(failovers.map((each) => [each.id, { cluster: "cache", ...each }])),
    config: { value: { clusters: { cache: { name: "cache", type: "redis", checks: [] } }, balancers: {} } },
  } as unknown as StateView;
}

test("a dead primary is reported until another one is promoted, also by a coordinator that has just started", () => {
  const state = stateOf({ "a:1": { role: "primary", ...DEAD }, "b:1": { role: "replica" } });

  const [cluster] = masterGroups(state, [], new Map());

  assert.deepEqual(cluster, {
    name: "cache",
    epoch: 0,
    downAfterMs: 5_000,
    primary: { host: "a", port: 1, isDown: true },
    replicas: [{ host: "b", port: 1, isDown: false }],
  });
});

test("a new primary is not reported before its failover is committed as done", () => {
  const nodes = { "a:1": { role: "primary" }, "b:1": { role: "replica" } } as const;
  const before = masterGroups(stateOf(nodes), [], new Map());
  const begun = { id: "7", from: "a:1", to: "b:1", end: null };
  const done = { ...begun, end: { index: 1_000, atMs: 999_999, isDone: true, note: "", pauseMs: 3 } };

  const during = masterGroups(stateOf({ ...nodes, "b:1": { role: "primary" } }, [begun]), before, new Map());
  const after = masterGroups(stateOf(nodes, [done]), during, new Map());

  assert.equal(during[0]?.primary.host, "a");
  assert.deepEqual([after[0]?.primary.host, after[0]?.epoch], ["b", 7]);
});

test("the last primary stays announced while every node reports the replica role", () => {
  const before = masterGroups(
    stateOf({ "a:1": { role: "replica" }, "b:1": { role: "primary" } }),
    [],
    new Map(),
  );

  const after = masterGroups(
    stateOf({ "a:1": { role: "replica" }, "b:1": { role: "replica" } }),
    before,
    new Map(),
  );

  assert.equal(after[0]?.primary.host, "b");
});

test("clients get the primary's IP address only with connect_by: ip", () => {
  const state = stateOf({ "a:1": { role: "primary", ip: "192.0.2.1" } });
  const report = serverReport({ cluster: "cache", addr: "a:1" }, { role: "primary", run_id: "r" }, 0);
  const hosts = () =>
    masterGroups(state, [], new Map([["cache/a:1", report]])).map(
      (each) => clientEndpoint(each.primary, each).host,
    );

  assert.deepEqual(hosts(), ["a"]);
  Object.assign(state.config.value.clusters["cache"], { failoverPolicy: { connectBy: "ip" } });
  assert.deepEqual(hosts(), ["192.0.2.1"]);
});

test("subscribers learn the new IP address of a server that returns in the same role", () => {
  const known = new KnownClusters({ monotonicMs: () => 0 });
  const published: string[] = [];
  known.onChange((events) => {
    for (const { channel, text } of events.flatMap((each) => announcementsOf(each, { quorum: 2 })))
      published.push(`${channel} ${text}`);
  });
  const report = serverReport({ cluster: "cache", addr: "a:1" }, { run_id: "r" }, 0);
  const move = (a: string, b: string, checked = ["cache/a:1", "cache/b:1"]): readonly string[] => {
    const state = stateOf({ "a:1": { role: "primary", ip: a }, "b:1": { role: "replica", ip: b } });
    Object.assign(state.config.value.clusters["cache"], { failoverPolicy: { connectBy: "ip" } });
    known.update(masterGroups(state, known.all, new Map(checked.map((key) => [key, report]))));
    return published.splice(0);
  };
  move("192.0.2.1", "192.0.2.2", []);

  assert.deepEqual(move("192.0.2.1", "192.0.2.2"), []);
  assert.deepEqual(move("192.0.2.1", "192.0.2.3"), [
    "+slave slave 192.0.2.3:1 192.0.2.3 1 @ cache 192.0.2.1 1",
  ]);
  assert.equal(move("192.0.2.4", "192.0.2.3")[0], "+switch-master cache 192.0.2.1 1 192.0.2.4 1");
});

test("a promoted replica keeps the address that it announces", () => {
  const facts = { role: "replica", run_id: "r", replica_announce_ip: "public", replica_announce_port: "7" };
  const report = serverReport({ cluster: "cache", addr: "b:1" }, facts, 0);
  assert.ok(report !== null);
  const done = {
    id: "7",
    from: null,
    replaced: "a:1",
    to: "b:1",
    end: { index: 1_000, atMs: 1, isDone: true, note: "", pauseMs: 3 },
  };
  const state = stateOf({ "a:1": { role: "primary", ...DEAD }, "b:1": { role: "replica" } }, [done]);

  const [cluster] = masterGroups(state, [], new Map([["cache/b:1", report]]));

  assert.ok(cluster !== undefined);
  assert.deepEqual(clientEndpoint(cluster.primary, cluster), { host: "public", port: 7 });
});
