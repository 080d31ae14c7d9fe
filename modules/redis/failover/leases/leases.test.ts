import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { FencingState } from "../../../../common/model/redis/lease.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { FEATURE_LEVEL } from "../../../../coordinator/state/features.js";
import type { RedisFleetListener } from "../redis-fleet.js";
import { Leases } from "./leases.js";

const nodeAt = (addr: string): NodeRef => ({ cluster: "cache", addr });

/** The leases of a coordinator that has just started, with these nodes and their committed agents. */
function leasesOf(
  nodes: readonly NodeRef[],
  agents: Readonly<Record<string, NodeRef>> = {},
  isLeader = false,
) {
  const granted: NodeRef[] = [];
  const listeners: RedisFleetListener[] = [];
  const state = {
    featureLevel: { level: FEATURE_LEVEL, version: "" },
    config: { value: { clusters: {} } },
    failovers: new Map(),
    nodes: new Map(nodes.map((node) => [nodeKey(node), {}])),
    agents: new Map(Object.entries(agents).map(([id, node]) => [id, { id, guards: [nodeKey(node)] }])),
  } as unknown as Replica["state"];
  const leases = new Leases({
    replica: { state, readBarrier: async () => undefined },
    log: {
      leadership: () => ({ isLeader }) as never,
      onLeadership: () => () => undefined,
    },
    fleet: {
      lease: (_agentId, response) => void (response.askedAtMs > 0 && granted.push(...response.granted)),
      listen: (listener) => {
        listeners.push(listener);
        return () => undefined;
      },
    },
    clock: new VirtualClock(),
    onChange: () => undefined,
  });
  const sendReport = (agentId: string, ...guarded: readonly NodeRef[]): void => {
    const all = guarded.map((node) => ({
      node,
      state: "leading" as const,
      isResumable: false,
      liveness: null,
    }));
    for (const { onLeaseRequest } of listeners) onLeaseRequest?.(agentId, { askedAtMs: 1, nodes: all });
  };
  const loseAgent = (id: string, hasGoneSilent: boolean): void => {
    for (const { onLost } of listeners) onLost?.({ id, hasGoneSilent } as never, "");
  };
  const isFenceable = (node: NodeRef): boolean => (leases.agentOf(node)?.state ?? "unable") !== "unable";
  const requestLease = async (node: NodeRef, fencing: FencingState): Promise<boolean> => {
    const report = { node, state: fencing, isResumable: false, liveness: null };
    for (const { onLeaseRequest } of listeners)
      onLeaseRequest?.(node.addr, { askedAtMs: 1, nodes: [report] });
    await nextTurn();
    return granted.splice(0).includes(node);
  };
  return { leases, sendReport, loseAgent, isFenceable, requestLease };
}

test("a server counts as fenceable while its agent is partitioned, but not after the agent has exited", () => {
  const [one, two] = [nodeAt("a:1"), nodeAt("b:1")];
  const { isFenceable, sendReport, loseAgent } = leasesOf([one, two]);
  sendReport("a", one);
  sendReport("b", two);

  loseAgent("a", true);
  loseAgent("b", false);

  assert.deepEqual([isFenceable(one), isFenceable(two)], [true, false]);
});

test("an agent that was partitioned before this coordinator started is known from the committed state", () => {
  const [one, two] = [nodeAt("a:1"), nodeAt("b:1")];
  const { isFenceable, sendReport, loseAgent } = leasesOf([one, two], { a: one, b: two });
  sendReport("b", two);

  loseAgent("b", false);

  assert.deepEqual([isFenceable(one), isFenceable(two)], [true, false]);
});

test("the last report of an agent whose stream has ended is kept when its cluster is renamed", () => {
  const renamed = { cluster: "orders", addr: "a:1" };
  const { leases, sendReport, loseAgent } = leasesOf([renamed], { a: renamed });
  sendReport("a", nodeAt("a:1"));

  loseAgent("a", false);

  const { state, reportedMs } = leases.agentOf(renamed);
  assert.deepEqual([state, reportedMs], ["unable", new VirtualClock().monotonicMs()]);
});

test("reports of removed servers are eventually deleted", () => {
  const nodes = Array.from({ length: 200 }, (_, at) => nodeAt(`10.0.0.${at}:1`));
  const { isFenceable, sendReport } = leasesOf(nodes);
  const removed = nodeAt("gone:1");
  sendReport("a", removed);
  assert.ok(isFenceable(removed));

  for (const node of nodes) sendReport("b", node);

  assert.ok(!isFenceable(removed));
  assert.ok(nodes.every((node) => isFenceable(node)));
});

test("a coordinator that is the leader from its start waits out the leases of its previous process", () => {
  const node = nodeAt("a:1");

  const { leases } = leasesOf([node], { a: node });

  assert.equal(leases.agentOf(node)?.leaseUntilMs, new VirtualClock().monotonicMs() + 1_200);
});

test("the target of a promotion gets its lease in advance, but not before the promotion is announced", async () => {
  const [old, next] = [nodeAt("a:1"), nodeAt("b:1")];
  const { leases, requestLease } = leasesOf([old, next], {}, true);
  leases.transfer("cache", null, next.addr);
  assert.equal(await requestLease(next, "following"), false);

  const announced = leases.announcePromotion(next);

  assert.equal(await requestLease(next, "ready"), true);
  await announced;
  assert.equal(await requestLease(old, "leading"), false);
  leases.transfer("cache", null, next.addr);
  assert.equal(await requestLease(next, "fenced"), true);
  // The target became a primary without the leader promoting it.
  assert.equal(await requestLease(next, "leading"), false);
  leases.transfer("cache", null, old.addr);
  assert.equal(await requestLease(next, "ready"), false);
  assert.equal(await requestLease(old, "fenced"), false);
});

test("the leader answers a relayed request, unless it serves the agent directly", async () => {
  const node = nodeAt("a:1");
  const { leases } = leasesOf([node], {}, true);
  const request = (askedAtMs: number, needsRelay: boolean, state = "leading") => ({
    askedAtMs,
    needsRelay,
    nodes: [{ node, state, isResumable: false, liveness: null }],
  });
  leases.transfer("cache", node.addr, node.addr);

  assert.deepEqual((await leases.respond("a", request(1_000, true), "c2")).granted, [node]);
  assert.equal(leases.agentOf(node).relayedBy, "c2");
  await leases.respond("a", request(900, true, "fenced"), "c3");
  assert.equal(leases.agentOf(node).state, "leading", "an older report has overtaken a newer one");
  await leases.respond("a", request(1_300, false));
  assert.equal(await leases.respond("a", request(1_400, true), "c2"), null);
  assert.equal(leases.agentOf(node).relayedBy, undefined);
});

test("an agent that started before its server has not seen that server's former process", async () => {
  for (const [silentMs, formerRunId] of [
    [0, "old"],
    [null, undefined],
  ]) {
    const node = nodeAt("a:1");
    const { leases } = leasesOf([node]);
    const report = (askedAtMs: number, runId: string, silence: number | null) =>
      leases.respond("a", {
        askedAtMs,
        nodes: [{ node, state: "fenced", runId, liveness: { silentMs: silence } }],
      });

    await report(1_000, "old", silentMs);
    await report(1_300, "new", 0);

    assert.equal(leases.agentOf(node).formerRunId, formerRunId);
  }
});
