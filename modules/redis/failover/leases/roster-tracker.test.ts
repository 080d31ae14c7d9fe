import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { NOW_MS, aServer, aView, someEvidence } from "../../../../test/support/failover-views.js";
import type { Roster } from "../../../../common/model/redis/roster.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { RosterTracker, inheritedRoster } from "./roster-tracker.js";
import type { ServerView } from "../view.js";

const linked = (addr: string, changes = {}) => aServer(addr, { isLinkUp: true }, changes);

function tracking(policy = {}) {
  let tracker = new RosterTracker();
  let roster: Roster | undefined;
  const viewOf = (servers: readonly ServerView[], reignMs = 60_000) => {
    const view = aView(servers, {
      policy: { ...CONFIG_DEFAULTS.failover, waitReplicas: 1, ...policy },
      evidence: someEvidence({ roster }),
    });
    return { ...view, record: { ...view.record, end: { ...view.record.end, atMs: NOW_MS - reignMs } } };
  };
  const observe = (servers: readonly ServerView[], reignMs?: number) => {
    const view = viewOf(servers, reignMs);
    const result = tracker.observe(view, view.primary, view.evidence);
    ({ roster } = result);
    return result;
  };
  /** An address that ends with "?" has not acknowledged anything for a while. */
  const strangers = (listed: readonly string[], replicas: readonly ServerView[], transfers = 0) => {
    const onlineReplicas = listed.map((addr) => ({
      addr: addr.replace("?", ""),
      isActive: !addr.endsWith("?"),
    }));
    return observe([
      aServer("a:1", { role: "primary", onlineReplicas, connectedReplicas: listed.length + transfers }),
      ...replicas,
    ]).strangers;
  };
  return { observe, strangers, viewOf, changeLeader: () => void (tracker = new RosterTracker()) };
}

test("a replica that is no node is found, whatever state the nodes are in", () => {
  const { strangers } = tracking();

  assert.deepEqual(strangers(["b:1", "x:1"], [linked("b:1")]), ["x:1"]);
  assert.deepEqual(strangers(["x:1"], [aServer("b:1", null)]), ["x:1"]);
  assert.deepEqual(strangers(["x:1"], [aServer("b:1", { isLinkUp: false })]), ["x:1"]);
  assert.deepEqual(
    strangers(["b:1", "x:1"], [linked("b:1"), aServer("c:1", { source: "b:1", isLinkUp: true })]),
    ["x:1"],
  );
  assert.equal(new Set(strangers(["b:1", "b:1", "b:1"], [linked("b:1")])).size, 2);
});

test("a node is no stranger under its IP address, behind NAT, while silent, or with a dead connection", () => {
  const { strangers } = tracking();

  assert.deepEqual(strangers(["10.0.0.2:1"], [aServer("b:1", null, { ip: "10.0.0.2" })]), []);
  assert.deepEqual(strangers(["b:1?", "b:1"], [linked("b:1")]), []);
  assert.deepEqual(strangers(["nat:9", "nat:9"], [linked("b:1"), linked("c:1")]), []);
  assert.deepEqual(strangers(["nat:9", "nat:8"], [linked("b:1"), linked("c:1")]), []);
  assert.deepEqual(strangers(["nat:9", "nat:8?"], [linked("b:1"), aServer("c:1", null)]), []);
  assert.deepEqual(strangers(["x:1", "nat:9", "nat:8"], [linked("b:1"), linked("c:1")]), ["x:1"]);
});

test("a node's full sync hides no stranger, and a node that loads its dataset is none", () => {
  const { strangers } = tracking();
  const syncing = aServer("b:1", { isSyncing: true });

  assert.deepEqual(strangers(["x:1"], [syncing], 1), ["x:1"]);
  assert.deepEqual(strangers(["x:1"], [aServer("b:1", null)]), ["x:1"]);
  assert.deepEqual(strangers(["nat:9"], [syncing]), []);
});

test("a node stays known by its IP address to the next leader, and after it has moved", () => {
  const { strangers, changeLeader } = tracking();
  strangers(["10.0.0.2:1"], [linked("b:1", { ip: "10.0.0.2" })]);

  changeLeader();

  assert.deepEqual(strangers(["10.0.0.2:1"], [aServer("b:1", null)]), []);
  for (const _ of [1, 2])
    assert.deepEqual(strangers(["10.0.0.2:1?", "10.0.0.3:1"], [linked("b:1", { ip: "10.0.0.3" })]), []);
});

test("the working primary settles earlier aborts", () => {
  const servers = [aServer("a:1", { role: "primary" }), linked("b:1", { abortedId: 7 })];

  assert.equal(tracking().observe(servers).roster.settledId, 7);
});

test("a removed node counts until a remaining replica has every write that it may have confirmed", () => {
  const { observe } = tracking();
  const primary = (offset: number) => aServer("a:1", { role: "primary", offset });
  const members = (servers: readonly ServerView[]) => Object.keys(observe(servers).roster.members).join();
  for (const _ of [1, 2]) observe([primary(1_000), linked("b:1"), linked("c:1")]);

  for (const _ of [1, 2, 3]) assert.equal(members([primary(2_000), linked("b:1")]), "a:1,b:1,c:1");

  assert.equal(members([primary(3_000), aServer("b:1", { isLinkUp: true, offset: 2_000 })]), "a:1,b:1");
});

test("a removed node's dead connection is no stranger and leaves the roster, until it acknowledges again", () => {
  const { strangers, viewOf } = tracking();
  const members = () => Object.keys(viewOf([]).evidence.roster.members).join();
  for (const _ of [1, 2]) strangers(["b:1", "c:1"], [linked("b:1"), linked("c:1")]);

  for (const _ of [1, 2, 3]) assert.deepEqual(strangers(["b:1", "c:1?"], [linked("b:1")]), []);
  assert.equal(members(), "a:1,b:1");

  assert.deepEqual(strangers(["b:1", "c:1"], [linked("b:1")]), ["c:1"]);
  assert.equal(members(), "a:1,b:1,c:1");
});

test("a stranger that stalls keeps counting", () => {
  const { strangers } = tracking();
  strangers(["b:1", "x:1"], [linked("b:1")]);

  for (const _ of [1, 2, 3]) assert.deepEqual(strangers(["b:1", "x:1?"], [linked("b:1")]), ["x:1"]);
});

test("an AOF is durable only if it is synced before a write is confirmed, and has the data of the last sync", () => {
  const isDurable = (
    policy: object,
    status: Partial<ServerStatus>,
    syncsEveryWrite: boolean,
    reignMs?: number,
  ) => {
    const primary = aServer("a:1", { role: "primary", hasAof: true, ...status }, { syncsEveryWrite });
    return tracking(policy).observe([primary], reignMs).roster.durable !== undefined;
  };

  assert.equal(isDurable({}, {}, true, 0), true);
  assert.equal(isDurable({}, {}, false), false);
  assert.equal(isDurable({}, { isAofPending: true }, true), false);
  assert.equal(isDurable({ waitAof: true }, {}, false), true);
  assert.equal(isDurable({ waitAof: true }, {}, false, 500), false);
  assert.equal(isDurable({ waitAof: true }, { hasAof: false }, false), false);
});

test("a later rewrite keeps an AOF durable, and the next primary does not inherit that", () => {
  const { observe, viewOf } = tracking({ waitAof: true });
  const primary = (status = {}) => aServer("a:1", { role: "primary", hasAof: true, ...status });
  observe([primary()]);

  assert.equal(observe([primary({ isAofPending: true })]).roster.durable?.addr, "a:1");
  assert.equal(
    inheritedRoster(viewOf([]), aServer("b:1", { role: "primary", hasAof: true })).durable,
    undefined,
  );
});

test("the AOF of a first primary is durable from its promotion on", () => {
  const primary = aServer("a:1", { role: "primary", hasAof: true }, { syncsEveryWrite: true });

  assert.equal(inheritedRoster(tracking().viewOf([primary]), primary).durable?.addr, "a:1");
});
