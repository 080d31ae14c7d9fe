import type { NodeRef, NodeRole, NodeState, NodeSymptom, ReadObjection } from "./node.js";
import type { CheckOutcome, CheckReason } from "./observation.js";

/** An observer's latest result of one check, as the voter saw it. Stored in the log for `duckctl explain`. */
export type BallotEvidence = {
  /** Agent id, or `coordinator:ID` for a coordinator's own probe. */
  readonly observer: string;
  readonly check: string;
  readonly outcome: CheckOutcome;
  readonly reason: CheckReason | null;
  /** Raw error text. */
  readonly detail: string;
  /** Milliseconds since the check ended, when the vote was cast. */
  readonly ageMs: number;
  readonly latencyMs: number;
  readonly consecutive: number;
  /** `fall` for failures, `rise` for passes. */
  readonly threshold: number;
  readonly isConclusive: boolean;
  readonly isAbstaining: boolean;
};

/** One coordinator's vote on one node, with its evidence. */
export type Ballot = {
  readonly voter: string;
  readonly verdict: NodeState;
  /** A description of the rule that produced the verdict. */
  readonly rule: string;
  readonly evidence: readonly BallotEvidence[];
};

/** One node's state change within a decision. */
export type Transition = {
  readonly node: NodeRef;
  /** The node's epoch when the vote was cast: a node removed and added again is another node. */
  readonly epoch: number;
  readonly from: NodeState;
  readonly to: NodeState;
  readonly cause: string;
  /** The failure is certain: the node is exempt from the removal budget and gets no traffic even in panic mode. */
  readonly isConclusive: boolean;
  /** If absent, the previous role is kept. Null clears it, and occurs only with a check that has `roles`. */
  readonly role?: NodeRole | null;
  /** Why the node gets no traffic although it is healthy, such as its Redis role. Empty if it is not on standby. */
  readonly standby?: string;
  /** The IP address that the node's host name resolves to. If absent, the previous value is kept. */
  readonly ip?: string;
  /** The Redis process that the node's agent reports. If absent, the node is identified by its address. */
  readonly runId?: string;
  readonly symptom?: NodeSymptom;
  readonly readObjection?: ReadObjection;
  /** The zone of the node's local agent, if known. */
  readonly zone?: string;
  readonly ballots: readonly Ballot[];
};
