/** The questions that deciding and the fleet ask a cluster's type. `rules-of.ts` chooses who answers. */
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { NodeRole, NodeState, NodeSymptom, ReadObjection } from "../../common/model/node.js";
import type { Evidence } from "../evidence/evidence.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { VerdictRules } from "./verdict-rules.js";

/** The part of the committed state that the rules read. */
export type RuleState = Pick<StateView, "nodes" | "config" | "failovers" | "agents" | "featureLevel">;

export type NodeInCluster = {
  readonly record: NodeRecord;
  readonly cluster: ClusterConfig;
  /** The ID of the node's local agent, connected or not. Null if it has none. */
  readonly agent: string | null;
};

/** What the decision that is being prepared commits for a node. */
export type Outcome = { readonly to: NodeState; readonly runId: string | undefined };

export type ReadVerdictInput = {
  readonly evidenceOf: (node: NodeRecord) => readonly Evidence[];
  readonly isConclusivelyDown: boolean;
  /** From the previous verdict. */
  readonly missingSinceMs: number | null;
  readonly nowMs: number;
};

export type ReadVerdict = {
  readonly objection: ReadObjection | undefined;
  /** When a working primary was first seen without this server. Null if the server misses no writes. */
  readonly missingSinceMs: number | null;
};

/** All methods are pure. They are listed in the order in which the evaluation of a node calls them. */
export interface ClusterRules {
  /** Drops or fails the results that do not come from the node's own process. */
  screenEvidence(state: RuleState, node: NodeInCluster, evidence: readonly Evidence[]): readonly Evidence[];
  verdictRules(state: RuleState, node: NodeInCluster): VerdictRules;
  /** The process that must respond at the node's address. Undefined if any may. */
  expectedRunId(state: RuleState, node: NodeInCluster, evidence: readonly Evidence[]): string | undefined;
  /** Why the node does not get the role that it reports. Null if it does. */
  objectionToRole(
    state: RuleState,
    record: NodeRecord,
    claim: { readonly role: NodeRole | null; readonly runId: string | undefined },
    evidence: readonly Evidence[],
  ): string | null;
  /** An IP address to commit whatever the node's state. Undefined if the checks that pass decide. */
  requiredIp(state: RuleState, record: NodeRecord, evidence: readonly Evidence[]): string | undefined;
  /** A kind of failure that changes routing. Undefined if the type has none for this failure. */
  symptomOf(
    state: RuleState,
    record: NodeRecord,
    outcome: Outcome,
    evidence: readonly Evidence[],
  ): NodeSymptom | undefined;
  /** Whether a node that has a role lacks the data for readers. Null if its checks cannot show that. */
  readVerdict(state: RuleState, record: NodeRecord, input: ReadVerdictInput): ReadVerdict | null;

  /** Adds what the node's local agent must do besides running the checks. */
  completeAssignment(state: RuleState, record: NodeRecord, scheduled: ScheduledNode): ScheduledNode;
  /** Whether a node's assignment depends on the other nodes of its cluster. */
  hasSharedAssignments(state: RuleState, cluster: string): boolean;
}
