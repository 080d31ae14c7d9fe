/** The membership of the Raft group: single-server changes, and the encoding of membership entries. */
import { compareText } from "../../../../common/text/compare-text.js";
import type { RaftEntry } from "../entry.js";
import { invariant } from "../invariant.js";

/** Voters count for quorums; learners receive the log and catch up before they are promoted. */
export type Member = {
  readonly id: string;
  readonly role: "voter" | "learner";
  /** The address that peers connect to. Opaque to the core. */
  readonly address: string;
};

/** All members, sorted by id. Empty on a member that has not joined yet. */
export type Membership = readonly Member[];

export const NO_MEMBERS: Membership = [];

/** Each change adds or removes at most one voter, so the old and new quorums always overlap. */
export type MembershipChange =
  /** Adds a learner. Never reuse an id: peers may remember what the earlier member acknowledged. */
  | { readonly kind: "add"; readonly id: string; readonly address: string }
  | { readonly kind: "promote"; readonly id: string }
  | { readonly kind: "demote"; readonly id: string }
  | { readonly kind: "remove"; readonly id: string }
  /** Changes a member's address. */
  | { readonly kind: "move"; readonly id: string; readonly address: string };

/** Why a membership change was refused. A refused change has no effect. */
export type MembershipRefusal =
  | "notLeader"
  | "transferring"
  | "tooManyUncommitted"
  /** The leader has not yet committed an entry of its own term. Retry shortly. */
  | "termNotCommitted"
  /** The previous change is not committed yet. Retry when it is. */
  | "changeInProgress"
  | "alreadyMember"
  | "notMember"
  | "alreadyVoter"
  | "notVoter"
  | "lastVoter"
  /** The learner has not caught up. Retry later. */
  | "learnerLags"
  /** A new leader has not heard from enough voters yet. Within an election timeout, they respond or count as away. */
  | "quorumUnheard"
  /** Too few voters of the new membership are reachable to form a quorum. */
  | "quorumAway";

export type ChangedMembership =
  | { readonly isAccepted: true; readonly membership: Membership }
  | { readonly isAccepted: false; readonly reason: MembershipRefusal };

export function voterIds(membership: Membership): readonly string[] {
  return membership.filter((member) => member.role === "voter").map((member) => member.id);
}

export function findMember(membership: Membership, id: string): Member | undefined {
  return membership.find((member) => member.id === id);
}

/** Computes the new membership. The leader separately checks whether the change is safe right now. */
export function applyMembershipChange(membership: Membership, change: MembershipChange): ChangedMembership {
  const member = findMember(membership, change.id);
  if (change.kind === "add") {
    if (member !== undefined) return refused("alreadyMember");
    return changed([...membership, { id: change.id, role: "learner", address: change.address }]);
  }
  if (member === undefined) return refused("notMember");
  const isLastVoter = member.role === "voter" && voterIds(membership).length === 1;
  const others = membership.filter((other) => other !== member);
  switch (change.kind) {
    case "promote":
      if (member.role === "voter") return refused("alreadyVoter");
      return changed([...others, { ...member, role: "voter" }]);
    case "demote":
      if (member.role === "learner") return refused("notVoter");
      return isLastVoter ? refused("lastVoter") : changed([...others, { ...member, role: "learner" }]);
    case "remove":
      return isLastVoter ? refused("lastVoter") : changed(others);
    case "move":
      return changed([...others, { ...member, address: change.address }]);
  }
}

function changed(members: Membership): ChangedMembership {
  return { isAccepted: true, membership: sortMembers(members) };
}

function refused(reason: MembershipRefusal): ChangedMembership {
  return { isAccepted: false, reason };
}

/** Sorts by code unit, so that the order does not depend on a member's locale. */
function sortMembers(members: Membership): Membership {
  return [...members].sort((left, right) => compareText(left.id, right.id));
}

/** The payload of a `members` entry. It is JSON so that it is readable in a log dump. */
export function encodeMembership(membership: Membership): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(sortMembers(membership)));
}

/** @throws InvariantViolation if the payload is invalid, since entries are validated before this point. */
export function decodeMembership(payload: Uint8Array): Membership {
  const text = new TextDecoder().decode(payload);
  let members: unknown;
  try {
    members = JSON.parse(text);
  } catch {
    members = undefined;
  }
  invariant(
    Array.isArray(members) && members.every(isMember),
    `A membership entry has no valid member list: ${text}`,
  );
  return sortMembers(members.map(({ id, role, address }) => ({ id, role, address })));
}

function isMember(value: unknown): value is Member {
  if (typeof value !== "object" || value === null) return false;
  const { id, role, address } = value as Record<string, unknown>;
  return typeof id === "string" && (role === "voter" || role === "learner") && typeof address === "string";
}

/**
 * The first log entry of every founding member of a new tier, at index 1 and term 1. It counts as committed from the
 * start, because all founders are configured with the same membership.
 */
export function foundingEntry(membership: Membership): RaftEntry {
  return { index: 1, term: 1, kind: "members", payload: encodeMembership(membership) };
}
