/** From INFO replies to the servers that readers are offered, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { evaluateInfo } from "../../agent/checks/redis/evaluate-info.js";
import { infoOptions } from "../../common/config/checks/info.js";
import { catalogClusterOf } from "../../modules/discovery/coordinator/catalog-nodes.js";
import { serviceNodesOf } from "../../modules/discovery/coordinator/service-nodes.js";
import { roleFromInfo } from "../../common/redis/role.js";
import { REFUSED, TIMED_OUT } from "../support/decision-fixtures.js";
import { A, B, C, routingScene } from "../support/routing-scene.js";

type Info = Readonly<Record<string, string>>;

const PRIMARY = {
  role: "master",
  master_replid: "ours",
  master_repl_offset: "100",
  repl_backlog_active: "1",
  db0: "keys=1000,expires=0",
};
const LINKED = { ...PRIMARY, role: "slave", master_host: "a", master_port: "1", master_link_status: "up" };
const UNLINKED = { ...LINKED, master_link_status: "down", master_link_down_since_seconds: "1" };
const DETACHED = { ...UNLINKED, master_host: "127.0.0.1", master_port: "0" };
const RESTARTED = { run_id: "new", master_link_down_since_seconds: "-1", repl_backlog_active: "0" };
const EMPTY = { ...UNLINKED, ...RESTARTED, master_replid: "random", master_repl_offset: "0", db0: "keys=0" };

const WITHOUT_DATA: Readonly<Record<string, Info>> = {
  "is in its first full sync": { ...EMPTY, master_sync_in_progress: "1" },
  "is about to flush its data for a full sync": { ...UNLINKED, master_sync_in_progress: "1" },
  "is loading": { ...UNLINKED, loading: "1" },
  "has flushed its data for a sync that failed": { ...UNLINKED, repl_backlog_active: "0", db0: "keys=0" },
  "has loaded only part of a sync": { ...UNLINKED, repl_backlog_active: "0", db0: "keys=7" },
  "has restarted empty": EMPTY,
  "has restarted fenced from an old RDB file": { ...DETACHED, ...RESTARTED },
  "is a primary with unrelated data": { ...PRIMARY, master_replid: "theirs" },
  "replicates from another primary": { ...LINKED, master_host: "other", master_replid: "theirs" },
};

function cluster(failover: string, options: Info = {}, level?: number) {
  const check = Object.entries(options).map(([name, value]) => `${name}: ${value}`);
  const scene = routingScene({
    settings: `failover: ${failover}`,
    check: check.join(),
    ...(level && { level }),
  });
  const { state } = scene.script;
  if (failover === "auto") {
    const history = [{ id: "ours", endOffset: null }];
    const replication = { runId: A, term: 1, history, keys: 1_000, replicas: {} };
    scene.script.apply({
      type: "noteFailover",
      id: [...state.failovers.keys()][0] ?? "",
      steps: [],
      replication,
    });
  }
  const it = {
    scene,
    /** The server replies to INFO like this from now on. */
    reply(addr: string, info: Info) {
      const fields = new Map(Object.entries({ run_id: addr, ...info }));
      const replies = { role: roleFromInfo(fields), fields, minReplicasToWrite: null, pingSeconds: null };
      scene.see(addr, { ...evaluateInfo(replies, infoOptions.parse(options)), latencyMs: 1 });
      return it;
    },
    inSync: () => it.reply(A, PRIMARY).reply(B, LINKED).reply(C, LINKED).run(10_000),
    run(durationMs: number) {
      scene.run(durationMs);
      return it;
    },
    /** The servers that are offered as replicas, by each way to find one. */
    offers() {
      const config = state.config.value.clusters["cache"] ?? assert.fail();
      const records = [...state.nodes.values()];
      const context = { state, networkIdentity: "", nowMs: Infinity };
      const { nodes } = serviceNodesOf(config, records, context);
      const catalog = [...catalogClusterOf(config, records, nodes, context).nodes.values()];
      const listed = JSON.parse(scene.sentinel("replicas")) as { record: Info }[];
      const [primary] = scene.routed("primary");
      return {
        sentinel: listed
          .filter(({ record }) => !record["flags"]?.includes("s_down"))
          .map(({ record }) => record["name"]),
        frontend: scene.routed("replica").filter((addr) => addr !== primary),
        dns: [...nodes.values()].filter((node) => node.isReplica && !node.isPrimary).map(({ addr }) => addr),
        consul: catalog
          .filter((node) => node.role === "replica" && node.isInRotation)
          .map(({ addr }) => addr),
      };
    },
    assertOffered(expected: readonly string[]) {
      const { consul, ...others } = it.offers();
      assert.deepEqual(others, { sentinel: expected, frontend: expected, dns: expected });
      // Consul's API lists only nodes in rotation as passing, which excludes standby replicas.
      assert.deepEqual(
        consul.filter((addr) => !expected.includes(addr)),
        [],
      );
      return it;
    },
  };
  return it;
}

const SETUPS: readonly Parameters<typeof cluster>[] = [
  ["auto"],
  ["auto", { require_role: "primary" }],
  ["manual"],
  ["off", { stale_replica: "allowed" }],
];

for (const [what, info] of Object.entries(WITHOUT_DATA)) {
  test(`a new node that ${what} is never offered`, () => {
    for (const setup of SETUPS) {
      const it = cluster(...setup)
        .reply(A, PRIMARY)
        .reply(B, LINKED)
        .run(10_000)
        .assertOffered([B]);

      it.reply(C, info);

      for (let step = 0; step < 20; step++) it.run(250).assertOffered([B]);
    }
  });

  test(`a replica that ${what} is withheld without waiting for fall, until it is in sync`, () => {
    for (const setup of SETUPS) {
      const it = cluster(...setup)
        .inSync()
        .assertOffered([B, C]);

      it.reply(C, info).run(750).assertOffered([B]);
      it.scene.restartCoordinator();
      it.assertOffered([B]).run(20_000).assertOffered([B]);

      it.reply(C, LINKED).run(2_000).assertOffered([B, C]);
    }
  });

  test(`no safeguard or last resort uses a replica that ${what}`, () => {
    for (const setup of SETUPS.filter(([failover]) => failover === "auto" || info["role"] === "slave")) {
      const it = cluster(...setup).inSync();

      it.reply(B, info).reply(C, info).run(10_000).assertOffered([]);
      it.scene.see(A, REFUSED);

      it.run(20_000).assertOffered([]);
    }
  });
}

test("no server is offered before its first check, even when discovery stops waiting for checks", () => {
  cluster("auto").assertOffered([]).run(60_000).assertOffered([]);
});

test("replicas serve reads throughout an outage of the primary, and a restart of the coordinators", () => {
  for (const setup of SETUPS)
    for (const failure of [REFUSED, TIMED_OUT]) {
      const it = cluster(...setup).inSync();

      it.reply(B, UNLINKED)
        .reply(C, setup[0] === "auto" ? DETACHED : UNLINKED)
        .scene.see(A, failure);

      for (let step = 0; step < 40; step++) assert.deepEqual(it.run(250).offers().sentinel, [B, C]);
      it.assertOffered([B, C]).scene.restartCoordinator();
      it.assertOffered([B, C]).run(60_000).assertOffered([B, C]);
    }
});

test("a replica stays offered through a failover, whichever check sees the new primary first", () => {
  const promoted = { master_replid: "next", master_replid2: "ours" };
  const replies = { [B]: { ...PRIMARY, ...promoted }, [C]: { ...LINKED, ...promoted, master_host: "b" } };
  for (const order of [
    [B, C],
    [C, B],
  ] as const) {
    const it = cluster("auto").inSync();
    it.reply(B, DETACHED).reply(C, DETACHED).scene.see(A, TIMED_OUT);

    it.run(6_000).scene.script.beginFailover("cache", null, B).endFailover();

    for (const addr of order)
      assert.deepEqual(it.reply(addr, replies[addr]).run(1_000).offers().sentinel, [C]);
    it.run(10_000).assertOffered([C]);
  }
});

test("a former primary is offered right after a switchover, but after a failover only once it replicates", () => {
  for (const from of [A, null]) {
    const it = cluster("auto").inSync();

    it.scene.script.beginFailover("cache", from, B).endFailover();

    assert.deepEqual(it.offers().sentinel, from === null ? [C] : [A, C]);
    it.reply(B, PRIMARY)
      .reply(A, { ...LINKED, master_host: "b" })
      .reply(C, { ...LINKED, master_host: "b" });
    it.run(2_000).assertOffered([A, C]);
  }
});

test("a replica that has missed writes stays withheld when the primary fails, until it replicates again", () => {
  for (const info of [UNLINKED, DETACHED]) {
    const it = cluster("auto").inSync();

    assert.deepEqual(it.reply(C, info).run(1_000).offers().sentinel, [B, C]);
    it.run(3_000).assertOffered([B]);
    it.reply(B, UNLINKED).scene.see(A, REFUSED);
    it.run(10_000).assertOffered([B]);

    it.inSync().assertOffered([B, C]);
  }
});

test("a replica is withheld if it replicates from a replica that misses writes", () => {
  const it = cluster("manual")
    .inSync()
    .reply(C, { ...LINKED, master_host: "b" });

  it.run(10_000).assertOffered([B, C]).reply(B, UNLINKED).run(10_000).assertOffered([]);
});

test("a replica is withheld if it stays with a replaced primary", () => {
  const it = cluster("auto").inSync();

  it.scene.script.beginFailover("cache", null, B).endFailover();

  it.reply(B, { ...PRIMARY, master_replid: "next", master_replid2: "ours" })
    .run(5_000)
    .assertOffered([]);
});

test("reads go to the replicas, not to a primary that has restarted with older data", () => {
  const it = cluster("auto").inSync();

  it.reply(A, { ...DETACHED, ...RESTARTED })
    .reply(B, DETACHED)
    .reply(C, DETACHED)
    .run(10_000);

  assert.deepEqual(it.scene.routed("replica"), [B, C]);
});

test("stale_replica: allowed keeps a disconnected replica, also after a restart from an RDB file", () => {
  const it = cluster("manual", { stale_replica: "allowed" }).inSync();

  it.reply(B, UNLINKED)
    .reply(C, { ...UNLINKED, ...RESTARTED })
    .run(60_000)
    .assertOffered([B, C]);
});

test("replicas of a primary outside the cluster, and those of a Redis Cluster's shards, serve reads", () => {
  const external = cluster("off");
  external.scene.script.configure(
    `{cache: {type: redis, nodes: ["${B}", "${C}"], health_checks: [{type: info}]}}`,
  );
  const sharded = cluster("off").inSync();

  external.reply(B, LINKED).reply(C, LINKED).run(10_000);
  sharded.reply(C, { ...LINKED, redis_mode: "cluster", master_replid: "shard" }).run(10_000);

  assert.deepEqual(external.scene.routed("replica"), [B, C]);
  sharded.assertOffered([B, C]);
});

test("routing is unchanged while older coordinators may be members", () => {
  const it = cluster("auto", {}, 21).inSync();

  it.reply(C, { ...LINKED, master_replid: "theirs" })
    .run(10_000)
    .assertOffered([B, C]);
});
