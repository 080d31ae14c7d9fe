import { hasRoleCheck } from "../../common/config/cluster-types.js";
import type { FrontendConfig } from "../../common/config/schema/frontend.js";
import type { NodeAttributes, Rotation } from "../../common/model/node.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { currentPrimary } from "../state/failover/primary.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../state/state.js";

type Role = NonNullable<FrontendConfig["role"]>;
type PlacedNode = {
  readonly addr: string;
  readonly attributes: NodeAttributes;
  readonly place: Rotation["place"];
};

/**
 * The nodes of a cluster as a frontend for one role sees them. Writes go only to the primary, even when panic
 * mode or the removal budget keeps other nodes in rotation. Reads go to replicas, and to the primary when none is left.
 * The nodes of a Redis cluster are returned unchanged while none has reported a role.
 * @param nodes The nodes of `cluster`, each with its rotation state (`place`) regardless of the frontend.
 */
export function placeNodesByRole<Node extends PlacedNode>(
  role: Role,
  nodes: readonly Node[],
  state: Pick<StateView, "config" | "nodes" | "failovers">,
  cluster: string,
): readonly Node[] {
  const records = clusterNodes(state, cluster);
  const byAddr = new Map(records.map((record) => [record.addr, record]));
  const isRoleRequired = hasRoleCheck(clusterConfig(state, cluster));
  if (!isRoleRequired && records.every((record) => record.role === null)) return nodes;
  const current = currentPrimary(state, cluster);
  const primary = current?.isServing === true ? current.node.addr : null;
  const lastResort = role === "replica" ? lastResortReplicas(state, cluster) : [];
  return nodes.map((node) => {
    if (role === "primary") return { ...node, place: node.addr === primary ? "in" : "out" };
    const record = byAddr.get(node.addr);
    if (record?.role === "replica")
      return isReadyStandby(record) || lastResort.includes(record) ? { ...node, place: "in" } : node;
    const isPrimary = node.addr === primary;
    return { ...node, place: isPrimary ? "in" : "out", attributes: { ...node.attributes, backup: true } };
  });
}

/** The replicas without a link that serve reads, because neither the primary nor a healthy replica can. */
export function lastResortReplicas(
  state: Pick<StateView, "config" | "nodes" | "failovers">,
  cluster: string,
): readonly NodeRecord[] {
  const primary = currentPrimary(state, cluster);
  if (primary?.isServing === true && primary.node.symptom !== "silent") return [];
  const replicas = clusterNodes(state, cluster).filter(
    ({ role, overlay }) => role === "replica" && overlay === null,
  );
  if (replicas.some((node) => isReadyStandby(node) || (isActive(node) && heldStateOf(node) === "healthy")))
    return [];
  return replicas.filter(({ symptom }) => symptom === "unlinked");
}

/** Checks that require the primary role leave replicas on standby, but a replica frontend should use them. */
function isReadyStandby(node: NodeRecord): boolean {
  return node.rotation.rule === "standby" && heldStateOf(node) === "healthy";
}
