import assert from "node:assert/strict";
import { test } from "node:test";

import {
  EMPTY,
  FROM_AOF,
  exited,
  fenced,
  fromRdb,
  planned,
  recorded,
} from "../../../../test/support/failover-plans.js";
import { NOW_MS, aServer, anAgent, someEvidence } from "../../../../test/support/failover-views.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";

const PROMOTE = { kind: "promote", addr: "b:1", isForced: false };
const SWITCHOVER = { id: "2", cluster: "cache", from: "a:1", to: "b:1", by: "x", beganAtMs: 0, end: null };
/** The leader was lost during the switchover, so none has seen the primary stop. */
const UNSEEN = { evidence: someEvidence({ lastSeen: undefined }) };

test("a primary that is only fenced has newer data than a replica's AOF, however many keys that has", () => {
  const servers = [fenced("a:1", { keys: 10 }), fenced("b:1", FROM_AOF)];

  assert.match(planned(servers, { ...UNSEEN, request: PROMOTE }), /^refuse: a:1 /);
});

test("an interrupted switchover is abandoned if its target has restarted, or has fallen behind", () => {
  const lagging = recorded({ behindSinceMs: 1, exclusion: "lagging" });
  const after = (old, status, changes) =>
    planned([old, fenced("b:1", status)], { ...changes, inProgress: SWITCHOVER });

  for (const old of [exited(), fenced("a:1", {})])
    for (const status of [FROM_AOF, fromRdb(500), EMPTY]) assert.equal(after(old, status, UNSEEN), "abort");
  assert.equal(after(exited(), { offset: 100 }, lagging), "abort");
});

test("an interrupted switchover is completed if it has demoted the old primary, or promoted its target", () => {
  const demoted = aServer("a:1", { source: "b:1" });
  const promoted = { role: "primary", replicationId: "next", previous: { id: "id", endOffset: 1_000 } };

  for (const status of [{}, promoted])
    assert.equal(
      planned([demoted, aServer("b:1", status)], { ...UNSEEN, inProgress: SWITCHOVER }),
      "promote b:1",
    );
  const stale = { ...recorded({ behindSinceMs: 1, exclusion: "lagging" }).evidence, lastSeen: undefined };
  assert.equal(
    planned([demoted, aServer("b:1", {})], { evidence: stale, inProgress: SWITCHOVER }),
    "promote b:1",
  );
});

test("a request waits for a primary that has just responded, although the health checks still report it down", () => {
  const node = nodeRecord("cache", "a:1", { state: "down" });
  const after = (lastRunId) =>
    planned([aServer("a:1", null, { node, lastRunId, probedMs: NOW_MS - 500 }), aServer("b:1", {})], {
      request: PROMOTE,
    });

  assert.equal(after("run"), "probeAgain");
  assert.notEqual(after(""), "probeAgain");
});

test("a requested switchover does not become a failover to a server that lacks data, unless it is repeated", () => {
  const lostMs = NOW_MS - 3_000;
  const primary = aServer("a:1", null, { agent: anAgent(), probedMs: lostMs, writableMs: lostMs });
  const after = (status, requestedMs) =>
    planned([primary, fenced("b:1", status)], {
      evidence: someEvidence({ replicas: {} }),
      request: { ...PROMOTE, requestedMs },
    });

  for (const status of [EMPTY, FROM_AOF]) {
    assert.match(after(status, lostMs + 100), /^refuse: the primary has just failed, and b:1/);
    assert.match(after(status, NOW_MS), /^expireLeases/);
  }
});

test("a request for the primary itself is refused if that has just restarted empty", () => {
  const primary = { ...fenced("a:1", EMPTY), writableMs: NOW_MS - 100 };

  assert.match(
    planned([primary, aServer("b:1", null)], { request: { ...PROMOTE, addr: "a:1" } }),
    /^refuse: the primary has just failed, and a:1 is empty/,
  );
});
