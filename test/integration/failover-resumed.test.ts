/** The leader dies during a failover. The next leader determines how far it got, then completes or aborts it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { createLogger } from "../../common/logging/logger.js";
import { BY_AUTO_FAILOVER } from "../../common/model/redis/failover.js";
import { FailoverManager } from "../../modules/redis/failover/failover-manager.js";
import type { FailoverOptions } from "../../modules/redis/failover/failover-manager.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { StateMachine } from "../../coordinator/state/machine.js";
import { primaryRecord } from "../../coordinator/state/failover/primary.js";
import { atEnd } from "../support/at-end.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";
import { longTest } from "../support/effort.js";

type CrashPoint = {
  readonly died: string;
  /** The steps that the former leader had performed. */
  readonly done: (old: Redis, next: Redis, nextPort: number) => Promise<unknown>;
  readonly isDone: boolean;
};

const CRASH_POINTS: readonly CrashPoint[] = [
  { died: "before it did anything", done: async () => undefined, isDone: false },
  {
    died: "while writes were paused",
    done: (old) => old.call("CLIENT", "PAUSE", "60000", "WRITE"),
    isDone: false,
  },
  {
    died: "after demoting the old primary and before promoting the new one",
    done: async (old, _next, nextPort) => {
      await old.call("CLIENT", "PAUSE", "60000", "WRITE");
      await old.replicaof("127.0.0.1", nextPort);
    },
    isDone: true,
  },
  {
    died: "after the promotion, while the old primary's clients were still paused",
    done: async (old, next, nextPort) => {
      await old.call("CLIENT", "PAUSE", "60000", "WRITE");
      await old.replicaof("127.0.0.1", nextPort);
      await next.replicaof("NO", "ONE");
    },
    isDone: true,
  },
];

for (const { died, done, isDone } of CRASH_POINTS) {
  longTest(`the next leader resolves a failover whose leader died ${died}`, async (t) => {
    const old = await startRedis();
    const next = await startRedis({
      config: { replicaof: `127.0.0.1 ${old.port}` },
    });
    atEnd(t, () => Promise.all([old.stop(), next.stop()]));
    const [one, two] = [client(t, old.port), client(t, next.port)];
    await one.set("before", "1");
    await until(async () => (await two.get("before")) === "1", "the replica follows");
    const { replica, propose } = replicaOf(
      `clusters: {cache: {type: redis, nodes: ["${old.addr}", "${next.addr}"]}}`,
    );
    propose({ type: "beginFailover", cluster: "cache", from: old.addr, to: next.addr });
    await done(one, two, next.port);

    takeOver(t, replica);

    const end = await until(() => [...replica.state.failovers.values()][0]?.end ?? false, "it is over");
    assert.equal(end.isDone, isDone, end.note);
    const [primary, other] = isDone ? [two, one] : [one, two];
    assert.equal(await primary.set("after", "1"), "OK");
    await until(async () => (await other.get("after")) === "1", "the other one follows");
    assert.equal(await primary.get("before"), "1");
  });
}

longTest(
  "the next leader picks the node with data if the leader died while choosing the first primary and the servers have changed",
  async (t) => {
    const [first, second] = [await startRedis(), await startRedis()];
    atEnd(t, () => Promise.all([first.stop(), second.stop()]));
    const [one, two] = [client(t, first.port), client(t, second.port)];
    const { replica, propose } = replicaOf(
      `clusters: {cache: {type: redis, failover: auto, nodes: ["${first.addr}", "${second.addr}"], health_checks: [{type: info}]}}`,
    );
    propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
    propose({ type: "beginFailover", cluster: "cache", from: null, to: first.addr }, "first choice");
    // Only this server has data now, and would lose it by replicating from the other one.
    await two.set("data", "1");

    takeOver(t, replica);

    await until(async () => (await one.get("data")) === "1", "the empty one follows");
    const ends = [...replica.state.failovers.values()].map(({ to, end }) => [to, end?.isDone]);
    assert.deepEqual(ends, [
      [first.addr, false],
      [second.addr, true],
    ]);
  },
);

longTest(
  "a replica needs no backup when the promoted node was fenced before the next leader took over",
  async (t) => {
    const old = await startRedis();
    const config = { replicaof: `127.0.0.1 ${old.port}` };
    const [next, other] = [await startRedis({ config }), await startRedis({ config })];
    atEnd(t, () => Promise.all([old.stop(), next.stop(), other.stop()]));
    const [one, two, three] = [client(t, old.port), client(t, next.port), client(t, other.port)];
    const nodes = JSON.stringify([old.addr, next.addr, other.addr]);
    const { replica, propose } = replicaOf(
      `clusters: {cache: {type: redis, failover: auto, nodes: ${nodes}, health_checks: [{type: info}]}}`,
    );
    propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
    await one.set("before", "1");
    const firstLeader = takeOver(t, replica);
    const inSync = () =>
      Object.values(primaryRecord(replica.state, "cache")?.replication?.replicas ?? {}).filter(
        ({ exclusion }) => exclusion === null,
      );
    await until(() => inSync().length === 2, "both replicas are recorded as in sync");
    await firstLeader.close();
    await one.replicaof("127.0.0.1", 0);
    propose({ type: "beginFailover", cluster: "cache", from: null, to: next.addr }, BY_AUTO_FAILOVER);
    await two.replicaof("NO", "ONE");
    await two.set("between", "1");
    // Its agent fences it. The second promotion makes Redis forget the old primary's replication ID.
    await two.replicaof("127.0.0.1", 0);

    takeOver(t, replica);

    await until(async () => (await three.get("between")) === "1", "the other replica has synced");
    assert.equal(await three.get("before"), "1");
  },
);

longTest(
  "the next leader names the working primary for a planned stop, and no server that is down",
  async (t) => {
    const old = await startRedis();
    const next = await startRedis({ config: { replicaof: `127.0.0.1 ${old.port}` } });
    atEnd(t, () => Promise.all([old.stop(), next.stop()]));
    await client(t, old.port).set("before", "1");
    const two = client(t, next.port);
    await until(async () => (await two.get("before")) === "1", "the replica follows");
    const { replica } = replicaOf(`clusters: {cache: {type: redis, nodes: ["${old.addr}", "${next.addr}"]}}`);
    const leader = takeOver(t, replica);
    const stopOld = () => leader.switchOverFrom({ cluster: "cache", addr: old.addr }, "test");

    assert.equal(await stopOld(), next.addr);

    await next.stop();
    assert.equal(await stopOld(), "");
  },
);

for (const [failover, expected] of [
  ["auto", ["8"]],
  ["observe", ["7"]],
  ["manual", ["7"]],
  ["off", ["7"]],
] as const)
  test(`with failover: ${failover}, a new leader ${failover === "auto" ? "closes its predecessor's connection" : "that only looks takes no server over"}`, async (t) => {
    const server = await startRedis();
    atEnd(t, () => server.stop());
    const { replica } = replicaOf(
      `clusters: {cache: {type: redis, failover: ${failover}, health_checks: [{type: info}], nodes: ["${server.addr}"]}}`,
    );
    const former = client(t, server.port);
    await former.call("CLIENT", "SETNAME", "clusterduck-leader//7/node/1");

    await takeOver(t, replica, 8).viewOf("cache");

    const list = String(await client(t, server.port).call("CLIENT", "LIST"));
    const terms = Array.from(list.matchAll(/name=clusterduck-leader\/\w*\/(\d+)/g), ([, term]) => term);
    assert.deepEqual(terms, expected);
  });

/** Simulates another coordinator becoming the leader. */
function takeOver(t: TestContext, replica: FailoverOptions["replica"], term = 1): FailoverManager {
  const failovers = new FailoverManager({
    replica,
    clock: systemClock,
    coordinators: { members: () => [], probe: () => assert.fail("there is no other coordinator") },
    checkNow: () => undefined,
    saveDataset: () => assert.fail("no dataset has diverged"),
    fleet: { lease: () => undefined, listen: () => () => undefined },
    logger: createLogger({ program: "test", write: () => undefined }),
    log: {
      leadership: () => ({ isLeader: true, leaderId: "c1", term }),
      onLeadership: (listener) => {
        listener({ isLeader: true, leaderId: "c1", term });
        return () => undefined;
      },
    },
  });
  atEnd(t, () => failovers.close());
  return failovers;
}

/** A local state machine that stands in for the replicated one. */
function replicaOf(yaml: string) {
  const machine = new StateMachine();
  const propose = (command: Command, by = "test") => {
    const position = { index: machine.view.index + 1, term: 1 };
    const payload = encodeCommand({ atMs: Date.now(), by, command });
    const { result } = machine.apply({ ...position, payload });
    return { result, position };
  };
  const config = parseConfigText(yaml, "test.yaml", {}).replicated;
  propose({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
  const replica: FailoverOptions["replica"] = {
    state: machine.view,
    propose: async (command, by) => propose(command, by),
    onApplied: () => () => undefined,
    onReplaced: () => () => undefined,
    readBarrier: async () => undefined,
  };
  return { replica, propose };
}

function client(t: TestContext, port: number): Redis {
  const redis = new Redis(port, "127.0.0.1", { maxRetriesPerRequest: null });
  redis.on("error", () => undefined);
  atEnd(t, () => redis.disconnect());
  return redis;
}
