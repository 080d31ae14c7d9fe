/** The inputs of the decider, and the votes that coordinators exchange. */
import type { Ballot } from "../../common/model/decision.js";
import type { NodeRef } from "../../common/model/node.js";
import type { RuleState } from "../cluster-types/rules.js";
import type { TallyVote } from "./tally.js";

export type DeciderContext = {
  readonly coordinatorId: string;
  /** A live view of the committed state. */
  readonly state: RuleState;
  /** The IDs of all configured coordinators. */
  readonly members: () => readonly string[];
  /** The agent on the node's host, connected or not. Null if there is none. */
  readonly localAgentOf: (node: NodeRef) => string | null;
  /** The zone of the node's local agent. Empty if unknown, in which case no zone rule applies. */
  readonly zoneOf: (node: NodeRef) => string;
  /** Whether this coordinator can reach the node. False for a loopback address of another host. */
  readonly mayProbe: (node: NodeRef) => boolean;
};

/** `nowMs` is this coordinator's monotonic time. `leaderNowMs` is the leader's Unix time, as used in the log. */
export type DeciderTime = { readonly nowMs: number; readonly leaderNowMs: number };

/** A coordinator's vote on one node, as sent to the leader. */
export type MemberVote = TallyVote & {
  /** The node's epoch, so that a vote does not count after the node is removed and added again. */
  readonly epoch: number;
  /** The configuration revision that the vote is based on. Votes from other revisions do not count. */
  readonly policyRevision: number;
  readonly ballot: Ballot;
  readonly cause: string;
  readonly isConclusive: boolean;
  /** The current result of a check with `roles`, if the voter has one. */
  readonly reportedRole?: string;
};

/** The observer ID of a coordinator's own checks. */
export function coordinatorObserverId(coordinatorId: string): string {
  return `coordinator:${coordinatorId}`;
}
