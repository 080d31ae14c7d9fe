import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { aServer, aView, withTerms } from "../../../../test/support/failover-views.js";
import { takeoverObjection } from "../leases/lease-terms.js";
import { plan } from "./plan.js";
import type { ClusterView, ServerView } from "../view.js";

const policy = { ...CONFIG_DEFAULTS.failover, externalPrimary: "a:1", bootstrapExpect: 1 };
const NEW = { primary: undefined, record: undefined, evidence: undefined };
const SOURCE = aServer("a:1", { role: "primary" });
const EMPTY_POD = aServer("b:1", { role: "fenced", keys: 0, replicationId: "own" });
const REPLICA = aServer("b:1", {});
const UNUSABLE = [
  [aServer("a:1", null), /a:1 is unavailable: no response/],
  [aServer("a:1", { role: "primary", isLoading: true, runId: "new" }), /a:1 is loading/],
  [aServer("a:1", { source: "other:1", isLinkUp: true }), /a:1 is a replica of other:1/],
] as const;

function planned(servers: readonly ServerView[], changes: Partial<ClusterView> = {}): string {
  const action = plan(aView(servers, { policy, ...changes }));
  if (action.kind === "wait") return action.problems.map(({ message }) => message).join();
  if (action.kind === "refuse") return action.problem.message;
  return `${action.kind} ${action.choice?.addr ?? action.addr ?? action.addrs}`;
}

test("the external server is the first primary, even while it is empty", () => {
  assert.equal(planned([EMPTY_POD, aServer("a:1", { role: "primary", keys: 0 })], NEW), "begin a:1");
  assert.match(planned([SOURCE], NEW), /only 0 of 1 server/);
  assert.match(planned([EMPTY_POD], NEW), /a:1 is not a node/);
});

test("only a forced promotion replaces an external primary that does not work", () => {
  const request = { kind: "promote", addr: "b:1", isForced: false } as const;

  for (const [source, reason] of UNUSABLE) {
    assert.match(planned([source, EMPTY_POD], NEW), reason);
    assert.match(planned([source, REPLICA]), reason);
    assert.match(planned([source, REPLICA], { request }), reason);
    assert.equal(planned([source, REPLICA], { request: { ...request, isForced: true } }), "begin b:1");
  }
});

test("new coordinators keep data that the external primary lacks", () => {
  const pod = (role) => aServer("b:1", { role, replicationId: "own" });

  assert.match(planned([SOURCE, pod("fenced")], NEW), /b:1 may hold data that the external primary/);
  assert.equal(planned([SOURCE, pod("primary")], NEW), "begin b:1");
  assert.equal(planned([SOURCE, REPLICA], NEW), "begin a:1");
});

test("a replica leaves a chain through a former external primary", () => {
  assert.equal(planned([SOURCE, aServer("b:1", { source: "former:1", isLinkUp: true })]), "attach b:1");
});

test("a cutover that was abandoned after the demotion restores a primary", () => {
  assert.equal(planned([aServer("a:1", { source: "b:1" }), aServer("b:1", null)]), "begin a:1");
});

test("a replica of an external primary is ready without the confirmation of an agent", () => {
  const { record } = withTerms({ promotable: [] });

  assert.equal(takeoverObjection(record, { node: REPLICA.node, runId: "run" }, "a:1"), null);
});

test("only an operator's promotion cuts over", () => {
  const inSync = aServer("b:1", { source: "a:1", isLinkUp: true });
  const unableToSave = aServer("a:1", { role: "primary", isRejectingWrites: true });
  const drain = { kind: "switchOverFrom", addr: "a:1", requestedMs: 0 };

  assert.doesNotMatch(planned([unableToSave, inSync]), /switchover|begin/);
  assert.match(planned([SOURCE, inSync], { request: drain }), /a:1 is external/);
  assert.match(
    planned([SOURCE, inSync], { request: { kind: "promote", addr: "b:1", isForced: false } }),
    /^switchover/,
  );
});

test("there is no cutover from a process that the nodes have not followed", () => {
  const request = { kind: "promote", addr: "b:1", isForced: false };
  const restarted = aServer("a:1", { role: "primary", runId: "new" });
  const inProgress = { id: "1", from: "a:1", to: "b:1", by: "operator" };

  assert.match(planned([{ ...SOURCE, isForeign: true }, REPLICA], { ...NEW, request }), /do not replicate/);
  assert.match(planned([restarted, REPLICA], { request }), /do not replicate/);
  for (const source of [restarted, UNUSABLE[2][0]])
    assert.match(planned([source, REPLICA], { inProgress }), /^abort/);
  assert.equal(planned([aServer("a:1", { source: "b:1" }), REPLICA], { inProgress }), "promote b:1");
});

test("a node that may hold other data delays the move until an operator chooses the external primary", () => {
  const request = { kind: "promote", addr: "a:1", isForced: true };

  for (const holder of [aServer("c:1", null), aServer("c:1", { role: "fenced", replicationId: "own" })]) {
    const servers = [{ ...SOURCE, isForeign: true }, EMPTY_POD, holder];
    assert.match(planned(servers, NEW), /may hold/);
    assert.equal(planned(servers, { ...NEW, request }), "begin a:1");
  }
});
