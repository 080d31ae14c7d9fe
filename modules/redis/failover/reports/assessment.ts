/** What automatic failover would do if the primary failed now, for the readiness checklist. Pure. */
import { plansFailover } from "../../../../common/config/cluster-types.js";
import { ineligibility } from "../plan/candidates.js";
import { toleranceOf } from "../datasets/confirmed-writes.js";
import type { Tolerance } from "../datasets/confirmed-writes.js";
import { missingProof } from "../plan/plan-proof.js";
import { rankCandidates } from "../plan/succession.js";
import { rehearse } from "./rehearsal.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, FailoverProblem, ServerView } from "../view.js";
import { isFenceable } from "../writer-facts.js";

export type Assessment = {
  readonly primary: string | null;
  /** The successor after a crash of the primary. */
  readonly wouldPromote: string | null;
  /** Whether a primary whose host is lost would be replaced too. Absent unless failover is planned for this primary. */
  readonly survivesLostHost?: boolean | undefined;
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
  const ready = isLive(primary) && !primary.status.isLoading ? primary : undefined;
  // Without recorded evidence, only a replica's own link shows that it is in sync.
  const rehearsed = hasEvidence
    ? view
    : {
        ...view,
        servers: view.servers.filter((server) => server === primary || ineligibilityOf(server) === null),
      };
  // The checks of `wait_replicas` say how many servers may be lost.
  const { waitReplicas: _waitReplicas, ...policy } = view.policy;
  const successorAfter = (fault: "crash" | "lostHost"): string | null =>
    ready === undefined ? null : rehearse({ ...rehearsed, policy }, ready, fault);
  return {
    tolerance: toleranceOf(observed),
    primary: primary?.addr ?? null,
    missingProof: missingProof(observed, 0),
    wouldPromote: ready === undefined ? currentSuccessor(view, ineligibilityOf) : successorAfter("crash"),
    survivesLostHost: hasEvidence && ready !== undefined ? successorAfter("lostHost") !== null : undefined,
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

/** The primary has failed already. */
function currentSuccessor(
  view: ClusterView,
  ineligibilityOf: (server: ServerView) => string | null,
): string | null {
  const { primary } = view;
  return (
    rankCandidates(view, ({ server }) => ineligibilityOf(server) === null)[0]?.addr ??
    (primary?.status === null ? rehearse(view, primary, "crash") : null)
  );
}
