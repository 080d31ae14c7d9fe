/** The rules for granting votes and pre-votes, as pure functions. */
import { isLogUpToDate } from "./entry.js";
import type { Position } from "./entry.js";

export type VoterState = {
  readonly term: number;
  readonly vote: string | null;
  /** The leader of the current term, or null if unknown. */
  readonly leaderId: string | null;
  readonly last: Position;
};

/**
 * Whether to vote for a candidate of the current term. A member casts one vote per term, but repeats it for the same
 * candidate in case the reply was lost. It denies a candidate whose log is less up to date, and casts no new vote if
 * the term has a leader. Source: Raft paper, sections 5.2 and 5.4.1.
 */
export function grantsVote(
  voter: VoterState,
  candidate: { readonly id: string; readonly last: Position },
): boolean {
  const isVoteAvailable = voter.vote === null ? voter.leaderId === null : voter.vote === candidate.id;
  return isVoteAvailable && isLogUpToDate(candidate.last, voter.last);
}

/**
 * Whether this member would vote in the term after `askedTerm`, the candidate's current term. It would not while in
 * contact with a leader, since then only the candidate has lost contact. Source: dissertation, sections 4.2.3 and 9.6.
 */
export function grantsPreVote(
  voter: VoterState,
  candidate: { readonly askedTerm: number; readonly last: Position; readonly hasLeaderContact: boolean },
): boolean {
  const isTermCurrent = candidate.askedTerm >= voter.term;
  return isTermCurrent && !candidate.hasLeaderContact && isLogUpToDate(candidate.last, voter.last);
}
