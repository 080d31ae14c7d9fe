import assert from "node:assert/strict";
import { test } from "node:test";

import { BY_INITIAL_PRIMARY } from "../../../../common/model/redis/failover.js";
import { aServer, aView } from "../../../../test/support/failover-views.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import { chooseFirstPrimary } from "./bootstrap.js";
import { plan } from "./plan.js";
import type { ServerView } from "../view.js";

const primary = (addr: string, keys = 0, replicationId = addr) =>
  aServer(addr, { role: "primary", keys, replicationId });
const replica = (addr: string, source: string, replicationId = source) =>
  aServer(addr, { source, keys: 1, replicationId, isLinkUp: true });
const fenced = (addr: string, keys = 0) => aServer(addr, { role: "fenced", keys, replicationId: addr });
const unreachable = (addr: string, wasPrimary = false) =>
  aServer(addr, null, {
    node: nodeRecord("cache", addr, { role: wasPrimary ? "primary" : null }),
    failure: { kind: "refused", message: "refused" },
  });
const orphan = aServer("c", { source: "a", keys: 9, replicationId: "a", offset: 100, isLinkUp: false });
const unlinked = (addr: string, source: string) =>
  aServer(addr, { source, keys: 9, replicationId: addr, isLinkUp: false, linkDownMs: null });
const promotedAt = (endOffset: number) =>
  aServer("b", { role: "primary", keys: 5, replicationId: "b", previous: { id: "a", endOffset } });
const restartedAt = (offset: number) => aServer("a", { role: "fenced", keys: 9, replicationId: "a", offset });

const CHOSEN: readonly (readonly [what: string, nodes: readonly ServerView[], addr: string, why: RegExp])[] =
  [
    [
      "one with replicas",
      [primary("a"), primary("b"), replica("c", "b")],
      "b",
      /already the primary when discovered/,
    ],
    [
      "known by another name",
      [replica("c", "cache-b:1", "x"), primary("b", 5, "x")],
      "b",
      /already the primary when discovered/,
    ],
    ["a dead one's successor that has every write", [unreachable("a"), promotedAt(100), orphan], "b", /data/],
    ["one that restarted fenced with every write", [restartedAt(100), orphan], "a", /already/],
    [
      "a fenced one at the start of a chain whose servers have all restarted",
      [fenced("a", 9), unlinked("b", "a"), unlinked("c", "b")],
      "a",
      /already/,
    ],
    ["a server alone", [primary("a", 5)], "a", /only node with data/],
    ["an empty server alone", [primary("a")], "a", /already the primary when discovered/],
    ["several empty servers", [primary("a"), primary("b"), primary("c")], "a", /first of 3 empty servers/],
    ["one of several that were started fenced", [fenced("a"), fenced("b")], "a", /first of 2 empty servers/],
    ["a fenced one that has the data", [fenced("a"), fenced("b", 3)], "b", /only node with data/],
    ["one with data", [primary("a"), primary("b", 1), unreachable("c")], "b", /only node with data/],
    [
      "one with data rather than an empty one with replicas",
      [primary("a"), replica("c", "a"), primary("b", 1)],
      "b",
      /data/,
    ],
    [
      "a dead one that its replicas name",
      [unreachable("a"), replica("b", "a"), replica("c", "b")],
      "a",
      /does not respond/,
    ],
    [
      "a dead one that was the primary",
      [unreachable("a", true), replica("b", "cache-a:1")],
      "a",
      /does not respond/,
    ],
  ];

for (const [what, nodes, addr, why] of CHOSEN) {
  test(`the first primary is ${what}`, () => {
    const choice = chooseFirstPrimary(nodes);

    assert.ok(choice.kind === "chosen", JSON.stringify(choice));
    assert.equal(choice.addr, addr);
    assert.match(choice.reason, why);
  });
}

const LOADING = aServer("b", { role: "primary", isLoading: true, keys: 0 });
const SHARD = aServer("b", { role: "other", keys: 7 });

const UNDECIDED: readonly (readonly [what: string, nodes: readonly ServerView[], problem: RegExp])[] = [
  [
    "two have data",
    [primary("a", 5), primary("b", 1), primary("c")],
    /^Cannot choose a primary: a \(5 keys\) and b \(1 key\) are each a primary/,
  ],
  ["an unreachable one may have the data", [primary("a"), unreachable("b")], /data may be on b \(refused\)/],
  [
    "a former primary is back while the primary is down",
    [unreachable("a"), primary("b", 50), orphan],
    /the replica c may hold newer data than b/,
  ],
  [
    "a replica restarted as a primary with old data",
    [unreachable("a"), promotedAt(99), orphan],
    /newer data than b/,
  ],
  [
    "the replica knows the dead primary by another name",
    [unreachable("10.0.0.1"), primary("b", 5), orphan],
    /newer data than b/,
  ],
  ["the primary restarted fenced from an old snapshot", [restartedAt(99), orphan], /newer data than a/],
  ["one is still loading", [primary("a"), LOADING], /data may be on b \(it is loading/],
  ["all replicate from an unknown server", [replica("a", "x"), replica("b", "x")], /they replicate from x$/],
  [
    "a fenced server lacks the data of a replica whose primary is no node",
    [fenced("b", 9), orphan],
    /they replicate from a$/,
  ],
  [
    "a former primary is back, and the replica's primary has restarted empty",
    [fenced("a"), primary("b", 50), orphan],
    /the replica c may hold newer data than b/,
  ],
  [
    "a fenced server lacks the data of a replica whose primary has restarted empty",
    [fenced("a"), fenced("b", 9), orphan],
    /the replica c may hold newer data than b/,
  ],
  [
    "the last replica of a chain has outlasted the restart of the others",
    [fenced("p", 9), unlinked("a", "p"), { ...orphan, status: { ...orphan.status, linkDownMs: 5_000 } }],
    /the replica c may hold newer data than p/,
  ],
  ["all belong to a Redis Cluster", [SHARD], /No node reports the role of primary or replica/],
];

for (const [why, nodes, problem] of UNDECIDED) {
  test(`no primary is chosen when ${why}`, () => {
    const choice = chooseFirstPrimary(nodes);

    assert.ok(choice.kind === "undecided", JSON.stringify(choice));
    assert.match(choice.problem.message, problem);
  });
}

test("a rejected login is named as the reason that no primary is chosen", () => {
  const failure = { kind: "rejected", message: "WRONGPASS invalid username-password pair" } as const;

  const choice = chooseFirstPrimary([aServer("a", null, { failure }), aServer("b", null, { failure })]);

  assert.ok(choice.kind === "undecided");
  assert.match(choice.problem.message, /because a, b rejected the login \(WRONGPASS/);
  assert.match(choice.problem.hint ?? "", /^Correct `password`/);
});

test("the links that an abandoned first promotion leaves behind do not change the choice", () => {
  const waiting = (addr: string, source: string) =>
    aServer(addr, { source, keys: 0, replicationId: addr, isLinkUp: false, linkDownMs: null });
  const newer = aServer("r", { source: "p", keys: 5, replicationId: "p", offset: 100, isLinkUp: false });

  for (const others of [
    [fenced("a")],
    [unreachable("a")],
    [fenced("a"), unreachable("d")],
    [fenced("a", 5), unreachable("p"), newer],
    [waiting("a", "b")],
  ])
    assert.deepEqual(
      chooseFirstPrimary([...others, waiting("b", "a")]),
      chooseFirstPrimary([...others, fenced("b")]),
    );
});

test("an empty replica that waits for its first sync keeps the primary that the operator gave it", () => {
  const waiting = aServer("b", {
    source: "a",
    keys: 0,
    replicationId: "b",
    isLinkUp: false,
    linkDownMs: null,
  });

  assert.equal(chooseFirstPrimary([waiting, primary("c"), primary("a")]).addr, "a");
  assert.equal(chooseFirstPrimary([waiting, primary("a")]).addr, "a");
  assert.equal(chooseFirstPrimary([waiting]).kind, "undecided");
});

const unsynced = (addr: string, source: string) =>
  aServer(addr, { source, keys: 0, replicationId: addr, isLinkUp: false, linkDownMs: null });

test("no empty server is promoted while a replica has data from a primary that is not a node", () => {
  for (const empty of [unsynced("b", "a"), fenced("b")])
    for (const isLinkUp of [true, false]) {
      const choice = chooseFirstPrimary([empty, aServer("a", { source: "x", keys: 9, isLinkUp })]);

      assert.ok(choice.kind === "undecided", JSON.stringify(choice));
      assert.match(choice.problem.message, /replicate from x$/);
      assert.match(choice.problem.hint ?? "", /nodes promote/);
    }
});

test("an empty server does not keep a dead primary from being recorded, so that its replica can replace it", () => {
  for (const empty of [unsynced("b", "a"), fenced("b")])
    assert.equal(chooseFirstPrimary([empty, unreachable("a"), orphan]).addr, "a");
});

test("a server that is loading behind a fence is awaited, because it may be ahead of its replica", () => {
  const loading = aServer("a", { role: "fenced", isLoading: true, keys: 0, replicationId: "new" });

  for (const others of [[orphan], [orphan, fenced("b")]])
    assert.match(chooseFirstPrimary([loading, ...others]).problem?.message ?? "", /data may be on a /);
});

test("a replica of an unknown server is not taken for the replica of one of several empty primaries", () => {
  const others = [primary("b"), replica("c", "x")];

  assert.equal(chooseFirstPrimary([unreachable("a", true), ...others]).kind, "undecided");
});

test("a begun choice stands, unless a primary runs or a node with data has been added since", () => {
  const inProgress = {
    id: "7",
    cluster: "cache",
    from: null,
    to: "a",
    by: BY_INITIAL_PRIMARY,
    beganAtMs: 0,
    end: null,
  };
  const addedAt = (epoch: number): ServerView => ({
    ...fenced("c", 3),
    node: nodeRecord("cache", "c", { epoch }),
  });
  const stepBeside = (other: ServerView): string =>
    plan(
      aView([fenced("a", 5), fenced("b", 4), other], { record: undefined, evidence: undefined, inProgress }),
    ).kind;

  assert.deepEqual([addedAt(6), addedAt(8), primary("c", 3)].map(stepBeside), ["promote", "abort", "abort"]);
});
