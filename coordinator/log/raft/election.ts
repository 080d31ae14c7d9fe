import { tallyElection } from "./quorum.js";
import type { ElectionResult } from "./quorum.js";

/**
 * The votes of one election phase, pre-vote or vote (Raft paper, section 5.2; dissertation, section 9.6). It is
 * discarded with the candidate role, so it cannot outlive its term.
 */
export class Election {
  readonly phase: "preVote" | "vote";
  /** True if the leader requested this election as part of a leadership transfer. */
  readonly isTransfer: boolean;
  readonly #voters: readonly string[];
  readonly #votes = new Map<string, boolean>();

  constructor(phase: "preVote" | "vote", voters: readonly string[], isTransfer = false) {
    this.phase = phase;
    this.isTransfer = isTransfer;
    this.#voters = voters;
  }

  /** Records a vote and returns the result so far. Only a voter's first response counts. */
  record(voter: string, isGranted: boolean): ElectionResult {
    if (!this.#votes.has(voter)) this.#votes.set(voter, isGranted);
    return tallyElection(this.#voters, this.#votes);
  }

  get pendingVoters(): readonly string[] {
    return this.#voters.filter((voter) => !this.#votes.has(voter));
  }

  /** The responses so far, sorted by voter, for status output. */
  get votes(): readonly { readonly voter: string; readonly isGranted: boolean }[] {
    return this.#voters.flatMap((voter) => {
      const isGranted = this.#votes.get(voter);
      return isGranted === undefined ? [] : [{ voter, isGranted }];
    });
  }
}
