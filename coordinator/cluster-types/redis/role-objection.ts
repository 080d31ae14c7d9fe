import type { NodeRole } from "../../../common/model/node.js";
import { currentEvidence, nearestFirst } from "../../evidence/evidence.js";
import type { Evidence } from "../../evidence/evidence.js";
import { isForeignNode } from "../../state/failover/primary.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterNodes } from "../../state/state.js";
import type { RuleState } from "../rules.js";

/**
 * Why a node that has not joined its cluster gets no role. Clients would write to a second primary. A second address of a
 * member may be a proxy that follows the primary, and as a replica it would get an agent that fences whatever it reaches.
 */
export function objectionToRole(
  state: RuleState,
  record: NodeRecord,
  { role, runId }: { readonly role: NodeRole | null; readonly runId: string | undefined },
  evidence: readonly Evidence[],
): string | null {
  if (role === null || record.role !== null || !isForeignNode(state, record)) return null;
  if (role === "primary") return "it reports the primary role but is not the cluster's primary";
  // A probe can supply the role before the node's agent has reported.
  const seen =
    runId ??
    nearestFirst(currentEvidence(evidence)).find(({ history }) => history.process !== undefined)?.history
      .process?.runId;
  const member = clusterNodes(state, record.cluster).find(
    (other) => seen !== undefined && other.runId === seen && !isForeignNode(state, other),
  );
  return member === undefined ? null : `it is the same Redis server as ${member.addr}`;
}
