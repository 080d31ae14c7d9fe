import { majorityOf } from "../../../common/model/majority.js";

/** The quorum size for a number of voters. Any two quorums of one membership overlap. */
export const quorumOf = majorityOf;

/** The highest index replicated on a quorum, given each voter's match index. 0 if there are no voters. */
export function quorumIndex(matches: readonly number[]): number {
  const descending = [...matches].sort((left, right) => right - left);
  return descending[quorumOf(matches.length) - 1] ?? 0;
}

export function hasQuorum(voters: readonly string[], isCounted: (voter: string) => boolean): boolean {
  return voters.filter(isCounted).length >= quorumOf(voters.length);
}

export type ElectionResult = "pending" | "won" | "lost";

/** Counts per voter, so duplicate replies and replies from non-voters have no effect. */
export function tallyElection(
  voters: readonly string[],
  votes: ReadonlyMap<string, boolean>,
): ElectionResult {
  if (hasQuorum(voters, (voter) => votes.get(voter) === true)) return "won";
  // The election is still open if the outstanding votes could complete a quorum.
  return hasQuorum(voters, (voter) => votes.get(voter) !== false) ? "pending" : "lost";
}
