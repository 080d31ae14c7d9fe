import { applyMembershipChange, voterIds } from "./membership.js";
import type { ChangedMembership, MembershipChange, MembershipRefusal } from "./membership.js";
import { hasQuorum } from "../quorum.js";
import type { Replication } from "../replication/replication.js";
import type { LocalMember } from "../local-member.js";

/**
 * Checks whether the leader may change the membership now, and returns the new one. Only one change may be uncommitted,
 * so that consecutive quorums overlap. The leader must first commit an entry of its own term, or two successive leaders
 * could make conflicting changes. Source: dissertation, section 4.1, and Ongaro's note
 * "bug in single-server membership changes" (2015).
 */
export function validateReconfiguration(
  self: LocalMember,
  replication: Replication,
  change: MembershipChange,
): ChangedMembership {
  const { log, membership } = self;
  if (!self.hasCommittedInTerm) return { isAccepted: false, reason: "termNotCommitted" };
  if (log.history.currentIndex > log.commit) return { isAccepted: false, reason: "changeInProgress" };
  const changed = applyMembershipChange(membership, change);
  if (!changed.isAccepted) return changed;
  const reason =
    (change.kind === "promote" ? checkLag(self, replication, change.id) : null) ??
    checkQuorum(self, replication, voterIds(changed.membership));
  return reason === null ? changed : { isAccepted: false, reason };
}

/** A voter that lags far behind would delay commits that need it. Dissertation, section 4.2.1. */
function checkLag(
  { log, config }: LocalMember,
  replication: Replication,
  learner: string,
): MembershipRefusal | null {
  const progress = replication.peers.get(learner);
  if (progress?.state !== "replicate" || progress.hasLostEntries) return "learnerLags";
  const isCaughtUp = log.last.index - progress.match <= config.maxPromotionLag;
  return isCaughtUp && replication.isInContact(learner) ? null : "learnerLags";
}

/** A quorum of the new voters must be reachable, or neither this change nor its reversal could commit. */
function checkQuorum(
  { id }: LocalMember,
  replication: Replication,
  nextVoters: readonly string[],
): MembershipRefusal | null {
  const isInContact = (voter: string): boolean => voter === id || replication.isInContact(voter);
  if (!hasQuorum(nextVoters, isInContact)) return "quorumAway";
  const isReachable = (voter: string): boolean =>
    voter === id || (isInContact(voter) && replication.peers.get(voter)?.hasResponded === true);
  return hasQuorum(nextVoters, isReachable) ? null : "quorumUnheard";
}
