import assert from "node:assert/strict";
import { test } from "node:test";
import { grantsPreVote, grantsVote } from "./voter.js";

const LAST = { index: 5, term: 2 };
const VOTER = { term: 3, vote: null, leaderId: null, last: LAST };

test("a member votes for one candidate per term and repeats that vote", () => {
  assert.equal(grantsVote(VOTER, { id: "a", last: LAST }), true);
  assert.equal(grantsVote({ ...VOTER, vote: "a" }, { id: "a", last: LAST }), true);
  assert.equal(grantsVote({ ...VOTER, vote: "b" }, { id: "a", last: LAST }), false);
});

test("a member casts no new vote if the term already has a leader", () => {
  assert.equal(grantsVote({ ...VOTER, leaderId: "b" }, { id: "a", last: LAST }), false);
  assert.equal(grantsVote({ ...VOTER, leaderId: "a", vote: "a" }, { id: "a", last: LAST }), true);
});

test("a log that is behind gets neither vote nor pre-vote", () => {
  for (const last of [
    { index: 4, term: 2 },
    { index: 9, term: 1 },
  ]) {
    assert.equal(grantsVote(VOTER, { id: "a", last }), false);
    assert.equal(grantsPreVote(VOTER, { askedTerm: 3, last, hasLeaderContact: false }), false);
  }
});

test("a pre-vote concerns the next term, regardless of the vote in the current one", () => {
  const voted = { ...VOTER, vote: "b" };

  assert.equal(grantsPreVote(voted, { askedTerm: 3, last: LAST, hasLeaderContact: false }), true);
  assert.equal(grantsPreVote(voted, { askedTerm: 2, last: LAST, hasLeaderContact: false }), false);
  assert.equal(grantsPreVote(voted, { askedTerm: 7, last: LAST, hasLeaderContact: true }), false);
});
