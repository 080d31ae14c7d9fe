/** What automatic failover would do if the primary failed now, for the readiness checklist. Pure. */
import { plansFailover } from "../../../../common/config/cluster-types.js";
import { eligibleReplicas, ineligibility } from "../plan/candidates.js";
import { toleranceOf } from "../datasets/confirmed-writes.js";
import type { Tolerance } from "../datasets/confirmed-writes.js";
import { isPromotable } from "../leases/lease-terms.js";
import { missingProof } from "../plan/plan-proof.js";
import { rankCandidates } from "../plan/succession.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, FailoverProblem, ServerView } from "../view.js";
import { isFenceable } from "../writer-facts.js";

export type Assessment = {
  readonly primary: string | null;
  readonly wouldPromote: string | null;
  /** The leader has chosen replicas for the primary's agent to watch, but the agent has confirmed none of them. */
  readonly hasUnconfirmedTerms?: boolean;
  /** Present with `wait_replicas` while the committed primary works. */
  readonly tolerance?: Tolerance | undefined;
  /** With `wait_replicas`: what the failover from a lost primary waits for. */
  readonly missingProof?: FailoverProblem | null;
  readonly nodes: readonly {
    readonly addr: string;
    readonly isEligible: boolean;
    /** A phrase that follows the address, such as "has replica-priority 0". Empty for an eligible replica. */
    readonly ineligibleBecause: string;
    readonly fencing: "agent" | "noAgent" | "agentUnable";
    readonly isProcessVisible: boolean;
    readonly rewriteError?: string | undefined;
  }[];
};

/** @param primaryAddr The current primary. Without `failover: auto` it may differ from the committed one. */
export function assess(observed: ClusterView, primaryAddr: string | undefined): Assessment {
  const primary =
    serverAt(observed, primaryAddr ?? "") ??
    observed.servers.find(({ status }) => status?.role === "primary");
  const hasEvidence = plansFailover(observed.mode) && primary === observed.primary;
  const view = hasEvidence ? observed : { ...observed, primary, evidence: undefined };
  const ineligibilityOf = (server: ServerView): string | null => {
    if (server === primary) return "is the primary";
    const isInSync =
      hasEvidence || !isLive(primary) || server.status?.replicationId === primary.status.replicationId;
    return ineligibility(view, server) ?? (isInSync ? null : "does not replicate from the primary");
  };
  const watched = hasEvidence ? Object.keys(view.record?.replication?.terms?.watched ?? {}) : [];
  const unproven = missingProof(observed, 0);
  return {
    hasUnconfirmedTerms: watched.length > 0 && !watched.some((addr) => isPromotable(view, addr)),
    tolerance: toleranceOf(observed),
    primary: primary?.addr ?? null,
    missingProof: unproven,
    wouldPromote:
      rankCandidates(view, eligibleReplicas(view)).find((server) => ineligibilityOf(server) === null)?.addr ??
      null,
    nodes: view.servers.map((server) => ({
      addr: server.addr,
      isEligible: ineligibilityOf(server) === null,
      ineligibleBecause: ineligibilityOf(server) ?? "",
      fencing: server.agent === null ? "noAgent" : isFenceable(server) ? "agent" : "agentUnable",
      isProcessVisible: server.agent?.liveness?.isProcessVisible ?? false,
      rewriteError: server.rewriteError,
    })),
  };
}
