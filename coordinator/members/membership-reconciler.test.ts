import assert from "node:assert/strict";
import { test } from "node:test";
import { replacedMember } from "./membership-reconciler.js";
import { memberHealthOf } from "./health/tier-health.js";
import type { MemberHealth } from "./health/tier-health.js";

const DEAD_AFTER_MS = 600_000;

/** The voters as leader c1 sees them. `silence`: milliseconds by ID, or null for a voter never heard from. */
function voters(
  silence: Readonly<Record<string, number | null>>,
  leadingMs = 3_600_000,
): readonly MemberHealth[] {
  const members = Object.entries(silence).map(([id, silentMs]) => {
    return { id, role: "voter" as const, address: `${id}:9910`, silentMs, matchIndex: 0 };
  });
  const leadership = { leaderId: "c1", term: 1, isLeader: true };
  return memberHealthOf({ selfId: "c1", leadership, peers: members, sinceMs: leadingMs });
}

test("a fourth voter replaces the dead one of three", () => {
  assert.equal(replacedMember(voters({ c1: 0, c2: 50, c3: 700_000, c4: 20 }), DEAD_AFTER_MS), "c3");
});

test("a dead voter of three or five stays until it has a replacement", () => {
  assert.equal(replacedMember(voters({ c1: 0, c2: 50, c3: 700_000 }), DEAD_AFTER_MS), null);
  assert.equal(replacedMember(voters({ c1: 0, c2: 50, c3: 9e9, c4: 9e9, c5: 30 }), DEAD_AFTER_MS), null);
});

test("with two dead voters of five, one new voter replaces only the one that is silent longest", () => {
  const six = voters({ c1: 0, c2: 50, c3: 700_000, c4: 800_000, c5: 30, c6: 40 });
  assert.equal(replacedMember(six, DEAD_AFTER_MS), "c4");
  assert.equal(
    replacedMember(
      six.filter(({ id }) => id !== "c4"),
      DEAD_AFTER_MS,
    ),
    null,
  );
});

test("no voter is removed before the timeout, or if its replacement is still a learner", () => {
  assert.equal(replacedMember(voters({ c1: 0, c2: 50, c3: 599_999, c4: 20 }), DEAD_AFTER_MS), null);
  const [learner] = voters({ c4: 20 });
  assert.ok(learner !== undefined);
  const peers = [...voters({ c1: 0, c2: 50, c3: 700_000 }), { ...learner, role: "learner" as const }];
  assert.equal(replacedMember(peers, DEAD_AFTER_MS), null);
});

test("a new leader counts silence only from the start of its leadership", () => {
  const silence = { c1: 0, c2: null, c3: 9e9, c4: 20 };
  assert.equal(replacedMember(voters(silence, 599_999), DEAD_AFTER_MS), null);
  assert.equal(replacedMember(voters(silence, 600_000), DEAD_AFTER_MS), "c2");
});
