import type { NodeRole } from "../../../common/model/node.js";
import { lastResortReplicas } from "../../render/by-role.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { currentPrimary } from "../../state/failover/primary.js";
import { heldStateOf, isActive } from "../../state/state.js";

/**
 * The role for which a node gets traffic although it is out of rotation. Role frontends, Sentinel clients and service
 * discovery use a degraded primary, because it has no substitute, and they read from standby replicas.
 */
export function routedRole(state: StateView, node: NodeRecord): NodeRole | null {
  if (node.role === null || isActive(node)) return null;
  const primary = currentPrimary(state, node.cluster);
  if (primary?.node.addr === node.addr && primary.isServing) return "primary";
  if (node.symptom === "unlinked" && lastResortReplicas(state, node.cluster).includes(node)) return "replica";
  const isStandby = node.rotation.rule === "standby" && heldStateOf(node) === "healthy";
  return node.role === "replica" && isStandby ? "replica" : null;
}
