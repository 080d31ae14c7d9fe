import type { NodeRole } from "../../common/model/node.js";
import { currentEvidence, nearestFirst } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";

type ReportedRole = {
  readonly role: NodeRole | null;
  /** Why the node is a standby. Empty if it is not. */
  readonly standby: string;
};

/**
 * The role in the facts of a node's checks, in a cluster of any type. For each check, the nearest observer decides.
 * Redis's `info` check takes precedence, because it queries the role and others only infer it.
 */
export function roleOf(evidence: readonly Evidence[]): ReportedRole {
  const byCheck = new Map<string, Evidence>();
  for (const each of nearestFirst(currentEvidence(evidence))) {
    if (each.history.facts["role"] !== undefined && !byCheck.has(each.check.id))
      byCheck.set(each.check.id, each);
  }
  const reported = [...byCheck.values()];
  const role = (reported.find(({ check }) => check.type === "info") ?? reported[0])?.history.facts["role"];
  const standby =
    reported.map(({ history }) => history.facts["standby"] ?? "").find((reason) => reason !== "") ?? "";
  return { role: role === "primary" || role === "replica" ? role : null, standby };
}
