import { hasRoleCheck } from "../../common/config/cluster-types.js";
import type { FrontendConfig } from "../../common/config/model.js";
import type { NodeAttributes, Rotation } from "../../common/model/node.js";
import type { StateView } from "../state/model.js";
import { currentPrimary } from "../state/failover/primary.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state/state.js";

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
  return nodes.map((node) => {
    if (role === "primary") return { ...node, place: node.addr === primary ? "in" : "out" };
    const record = byAddr.get(node.addr);
    // Checks that require the primary role leave replicas on standby, but a replica frontend should use them.
    const isReady = record?.rotation.rule === "standby" && heldStateOf(record) === "healthy";
    if (record?.role === "replica") return isReady ? { ...node, place: "in" } : node;
    const isPrimary = node.addr === primary;
    return { ...node, place: isPrimary ? "in" : "out", attributes: { ...node.attributes, backup: true } };
  });
}
