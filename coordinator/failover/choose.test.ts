import assert from "node:assert/strict";
import { test } from "node:test";

import type { RedisRole } from "../../redis/role.js";
import { bestCandidate, judgeCandidate } from "./choose.js";
import type { Told } from "./choose.js";

const PRIMARY: RedisRole = { kind: "primary", offset: 100, replicas: [] };
const replicaAt = (offset: number, link = "connected"): RedisRole => ({
  kind: "replica",
  primary: "a",
  link,
  offset,
});

function told(addr: string, role: RedisRole | null, rest: Partial<Told> = {}): Told {
  return {
    ...{ addr, role, priority: 100, mayLead: false },
    problem: role === null ? "refused" : "",
    ...rest,
  };
}

const cases: readonly (readonly [why: string, nodes: readonly Told[], expected: string | RegExp | null])[] = [
  ["a replica in sync", [told("a", PRIMARY), told("b", replicaAt(90))], "a"],
  [
    "a replica that has lost its primary",
    [told("a", PRIMARY), told("b", replicaAt(90, "connect"))],
    /not in sync/,
  ],
  ["the primary itself", [told("b", PRIMARY)], "unchanged"],
  ["one that is silent", [told("a", PRIMARY), told("b", null)], /b cannot lead now: refused/],
  [
    "two primaries",
    [told("a", PRIMARY), told("c", PRIMARY), told("b", replicaAt(1))],
    /a and c are all primaries/,
  ],
  ["a Sentinel", [told("a", PRIMARY), told("b", { kind: "sentinel" })], /no replica, but sentinel/],
  ["a dead primary", [told("a", null), told("b", replicaAt(90)), told("c", replicaAt(90))], null],
  [
    "a primary that only this coordinator misses",
    [told("a", null, { mayLead: true }), told("b", replicaAt(9))],
    /may still be/,
  ],
  [
    "a replica that is behind",
    [told("b", replicaAt(80)), told("c", replicaAt(90))],
    /c has 10 bytes that b lacks/,
  ],
];

for (const [why, nodes, expected] of cases) {
  test(`who may lead: ${why}`, () => {
    const choice = judgeCandidate("b", nodes);

    if (choice.kind === "refused") assert.match(choice.problem, expected as RegExp);
    else assert.equal(choice.kind === "possible" ? choice.from : choice.kind, expected);
  });
}

test("a coordinator that reaches nobody says that another one might", () => {
  const remedyOf = (nodes: readonly Told[]): string => {
    const choice = judgeCandidate("b", nodes);
    return choice.kind === "refused" ? choice.remedy : choice.kind;
  };

  assert.match(remedyOf([told("a", null), told("b", null)]), /duckctl coordinators transfer-leader$/);
  assert.equal(
    remedyOf([told("a", PRIMARY), told("b", null)]),
    "Promote one that can: duckctl status says what is wrong with this one",
  );
});

test("the one with most of the data takes over, then the one before, then whoever wishes it most; never one that refuses", () => {
  const behind = told("b", replicaAt(80), { priority: 1 });
  const [one, two] = [told("c", replicaAt(90)), told("d", replicaAt(90), { priority: 10 })];
  const never = told("e", replicaAt(90), { priority: 0 });

  assert.equal(bestCandidate([behind, one, two, never], null), "d");
  assert.equal(bestCandidate([behind, one, two, never], "c"), "c");
  const near = told("f", replicaAt(90), { isNear: true });
  assert.equal(bestCandidate([one, near], null), "f", "of equal ones that in the zone of the last primary");
  assert.equal(bestCandidate([two, near], null), "d");
  assert.equal(bestCandidate([behind, never], null), "b", "nobody waits for a person because of a few bytes");
});

test("a chosen primary that has started empty gives way to a replica, though both are at the beginning", () => {
  const isBack: RedisRole = { kind: "replica", primary: "127.0.0.1:0", link: "connect", offset: 0 };
  const nodes = [told("a", isBack), told("b", replicaAt(0, "connect"))];

  assert.equal(bestCandidate(nodes, "a"), "b");
  assert.equal(bestCandidate([told("a", isBack), told("b", isBack)], "a"), "a");
  const choice = judgeCandidate("a", nodes);
  assert.match(choice.kind === "refused" ? choice.problem : "", /^b may have data that a, which has just/);
});

test("a fenced primary whose data no replica has yet leads again, though it has counted no offset", () => {
  const isFenced: RedisRole = { kind: "replica", primary: "127.0.0.1:0", link: "connect", offset: 0 };
  const nodes = [told("a", isFenced), told("b", replicaAt(0, "connect"), { isEmpty: true })];

  assert.equal(bestCandidate(nodes, "a"), "a");
  assert.equal(judgeCandidate("b", nodes).kind, "refused");
});
