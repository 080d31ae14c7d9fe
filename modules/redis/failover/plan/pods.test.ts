import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import {
  NOW_MS,
  aServer,
  aStatus,
  aView,
  anAgent,
  someEvidence,
  withTerms,
} from "../../../../test/support/failover-views.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import { ipRoutesOf } from "../../../../coordinator/state/failover/policy.js";
import { unguardedIdentityFailure } from "../identity.js";
import { takeoverObjection } from "../leases/lease-terms.js";
import { plan } from "./plan.js";
import type { ClusterView, ServerView } from "../view.js";

const DEFAULTS = { policy: CONFIG_DEFAULTS.failover };
const policy = {
  ...DEFAULTS.policy,
  connectBy: "ip",
  bootstrapExpect: 3,
  waitForPrimaryMs: 300_000,
} as const;
const STOPPING = { agent: anAgent({ isStopping: true }) };
const LAGGING = { runId: "run", behindSinceMs: 1, exclusion: null };

function planned(servers: readonly ServerView[], changes: Partial<ClusterView> = {}): string {
  const action = plan(aView(servers, { policy, ...changes }));
  if (action.kind === "wait")
    return action.problems.map(({ message, hint }) => `${message} | ${hint}`).join();
  return "choice" in action ? action.choice.addr : action.kind;
}

/** A server that has started fenced from its AOF. */
function reloaded(addr: string, keys = 100): ServerView {
  const ids = { runId: addr, replicationId: addr, offset: 0, hasBacklog: false };
  return aServer(addr, { ...ids, role: "fenced", linkDownMs: null, hasAof: true, keys });
}

function exited(agoMs: number): ServerView {
  const node = nodeRecord("cache", "a:1", { state: "down", isConclusive: true });
  return aServer("a:1", null, {
    node,
    failure: { kind: "refused", message: "" },
    respondedMs: NOW_MS - agoMs,
  });
}

test("a stopping primary switches over to the youngest replica that is in sync and stays", () => {
  const primary = aServer("a:1", { role: "primary" }, STOPPING);
  const old = aServer("b:1", { isLinkUp: true });
  const young = aServer("c:1", { isLinkUp: true, uptimeMs: 5_000, offset: 990 });
  const request = { kind: "switchOverFrom", addr: "a:1" } as const;
  const evidence = someEvidence({ replicas: { ...someEvidence().replicas, "c:1": LAGGING } });

  assert.equal(planned([primary, old, young], { request }), "c:1");
  assert.equal(planned([primary, old, young], { request, evidence }), "b:1");
  assert.equal(planned([primary, old, { ...young, ...STOPPING }], { request }), "b:1");
  assert.equal(planned([primary, { ...old, ...STOPPING }], { request }), "refuse");
  const scaleDown = { ...request, alsoStopping: ["c:1"] };
  assert.equal(planned([primary, old, young], { request: scaleDown }), "b:1");
  assert.equal(planned([primary, young], { request: scaleDown }), "c:1");
});

test("a leader that has just started waits to learn whether the switchover's target is stopping", () => {
  const primary = aServer("a:1", { role: "primary" }, STOPPING);
  const request = { kind: "switchOverFrom", addr: "a:1", requestedMs: NOW_MS } as const;
  const unreported = (changes = {}) =>
    aServer(
      "b:1",
      { isLinkUp: true },
      { agent: anAgent({ reportedMs: -Infinity, leaseUntilMs: NOW_MS, ...changes }) },
    );
  const reported = aServer("c:1", { isLinkUp: true, uptimeMs: 90_000 }, { agent: anAgent() });

  assert.equal(planned([primary, unreported()], { request }), "probeAgain");
  assert.equal(planned([primary, unreported(), reported], { request }), "c:1");
  assert.equal(planned([primary, unreported()], { request, nowMs: NOW_MS + 3_000 }), "b:1");
  assert.equal(planned([primary, unreported({ leaseUntilMs: NOW_MS - 10_000 })], { request }), "b:1");
  assert.equal(planned([primary, unreported({ state: "unable" })], { request }), "b:1");
});

test("a failover promotes a stopping replica only if there is no other", () => {
  const stopping = aServer("b:1", {}, STOPPING);

  assert.equal(planned([exited(0), stopping, aServer("c:1", {})]), "c:1");
  assert.equal(planned([exited(0), stopping]), "b:1");
});

test("wait_for_primary delays only the promotion of a replica that has restarted", () => {
  assert.match(planned([exited(60_000), reloaded("b:1")]), /waits for the primary/);
  assert.equal(planned([exited(60_000), reloaded("b:1")], DEFAULTS), "b:1");
  assert.equal(planned([exited(300_000), reloaded("b:1")]), "b:1");
  assert.equal(planned([exited(0), aServer("b:1", {})]), "b:1");
});

test("a replica that restarted from a snapshot does not make a running one wait for the primary", () => {
  const restarted = aServer("b:1", { role: "fenced", runId: "new", linkDownMs: null });
  const evidence = someEvidence({ lastSeen: { atMs: 0, offset: 900, settledOffset: 900 } });

  assert.match(planned([exited(0), restarted], { evidence }), /waits for the primary/);
  assert.equal(planned([exited(0), restarted, aServer("c:1", {})], { evidence }), "c:1");
});

test("wait_for_primary keeps the primary's last deletions, but not a volume that has lost its data", () => {
  assert.equal(planned([reloaded("a:1", 97), reloaded("b:1")]), "a:1");
  assert.equal(planned([reloaded("a:1", 97), reloaded("b:1")], DEFAULTS), "b:1");
  for (const keys of [0, 10]) assert.equal(planned([reloaded("a:1", keys), reloaded("b:1")]), "b:1");
  assert.match(planned([reloaded("a:1", 0), aServer("b:1", null)]), /may have lost data that b:1/);
});

test("an interrupted switchover is abandoned if its target has restarted", () => {
  const inProgress = { id: "2", cluster: "cache", from: "a:1", to: "b:1", by: "x", beganAtMs: 0, end: null };

  for (const old of [reloaded("a:1"), exited(0)])
    assert.equal(planned([old, reloaded("b:1")], { inProgress }), "abort");
  assert.equal(planned([exited(0), aServer("b:1", { role: "fenced" })], { inProgress }), "promote");
});

test("bootstrap_expect chooses no first primary while a server may bring newer data", () => {
  const first = (...servers: readonly ServerView[]) =>
    planned(servers, { record: undefined, primary: undefined, evidence: undefined });
  const [empty, stale] = [reloaded("a:1", 0), reloaded("b:1", 5)];

  assert.match(first(empty), /only 1 of 3 servers/);
  for (const status of [null, { isLoading: true }])
    assert.match(first(empty, stale, aServer("c:1", status)), /only 2 of 3 servers/);
  assert.match(first(empty, stale, reloaded("c:1")), /started fenced.*nodes promote/);
  assert.equal(first(empty, stale, reloaded("c:1", 0)), "b:1");
  assert.equal(first(aServer("a:1", { role: "primary", activeReplicas: 1 })), "a:1");
});

test("new coordinators adopt a running primary although one of its replicas has restarted fenced", () => {
  const first = (status: object, changes = {}, other = reloaded("b:1")) =>
    planned(
      [
        aServer("a:1", { role: "primary", activeReplicas: 1, ...status }),
        other,
        aServer("c:1", { isLinkUp: true }),
      ],
      { record: undefined, primary: undefined, evidence: undefined, ...changes },
    );

  assert.equal(first({}), "a:1");
  assert.notEqual(first({ keys: 0 }), "a:1");
  assert.match(first({ activeReplicas: 0 }), /Cannot choose/);
  assert.equal(first({}, DEFAULTS), "a:1");
  assert.match(first({}, {}, aServer("b:1", { role: "primary" })), /Cannot choose/);
});

test("connect_by: ip accepts a single or new server only as the process that its agent reports", () => {
  const cluster = { failover: "auto", failoverPolicy: policy, checks: [{ type: "info" }] };
  const failureOf = (node: object) =>
    unguardedIdentityFailure(cluster, { declaredBy: "agent", ...node }, aStatus())?.kind;

  assert.equal(failureOf({ runId: "other" }), "unidentified");
  assert.equal(failureOf({}), "unidentified");
  assert.equal(failureOf({ runId: "run" }), undefined);
  assert.equal(failureOf({ declaredBy: null }), undefined);
});

test("only connect_by: ip replaces names, and never with a loopback address", () => {
  const nodes = [
    nodeRecord("cache", "a:1", { ip: "2001:db8::1" }),
    nodeRecord("cache", "b:1", { ip: "127.0.1.1" }),
    nodeRecord("cache", "c:1"),
  ];

  assert.deepEqual(ipRoutesOf(policy, nodes), { "a:1": "[2001:db8::1]:1" });
  assert.deepEqual(ipRoutesOf(DEFAULTS.policy, nodes), {});
});

test("the leader objects to a replica until its current process is promotable", () => {
  const objection = (terms: object, runId = "run", addr = "b:1") =>
    takeoverObjection(withTerms(terms).record, { node: { cluster: "cache", addr }, runId }) ?? "";

  assert.equal(objection({}), "");
  assert.equal(objection({}, "run", "a:1"), "");
  assert.match(objection({}, "restarted"), /not caught up/);
  assert.match(objection({ watched: {} }), /out of service/);
  assert.match(objection({ promotable: [] }), /not a watched replica/);
});
