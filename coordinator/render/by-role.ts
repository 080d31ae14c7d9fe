import { hasInfoCheck, hasRoleCheck } from "../../common/config/cluster-types.js";
import type { FrontendConfig } from "../../common/config/schema/balancers/frontend.js";
import type { NodeAttributes, Rotation } from "../../common/model/node.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { currentPrimary } from "../state/failover/primary.js";
import { allows } from "../state/features.js";
import { mayServeReads } from "../state/nodes/readers.js";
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
 * While no node of a Redis cluster has reported a role, all take writes, and all that pass an `info` check take reads.
 * @param nodes The nodes of `cluster`, each with its rotation state (`place`) regardless of the frontend.
 */
export function placeNodesByRole<Node extends PlacedNode>(
  role: Role,
  nodes: readonly Node[],
  state: Pick<StateView, "config" | "nodes" | "failovers" | "featureLevel">,
  cluster: string,
): readonly Node[] {
  const records = clusterNodes(state, cluster);
  const byAddr = new Map(records.map((record) => [record.addr, record]));
  const config = clusterConfig(state, cluster);
  if (!hasRoleCheck(config) && records.every((record) => record.role === null)) {
    if (role === "primary" || !hasInfoCheck(config) || !allows(state, "readObjections")) return nodes;
    const readable = new Set(
      records.filter((record) => mayServeReads(state, record)).map(({ addr }) => addr),
    );
    return nodes.map((node) => (readable.has(node.addr) ? node : { ...node, place: "out" }));
  }
  const current = currentPrimary(state, cluster);
  const primary = current?.isServing === true ? current.node.addr : null;
  const lastResort = role === "replica" ? lastResortReplicas(state, cluster) : [];
  return nodes.map((node) => {
    if (role === "primary") return { ...node, place: node.addr === primary ? "in" : "out" };
    const record = byAddr.get(node.addr);
    if (record?.role === "replica")
      return isReadyStandby(state, record) || lastResort.includes(record) ? { ...node, place: "in" } : node;
    const isPrimary = node.addr === primary && record?.readObjection === undefined;
    return { ...node, place: isPrimary ? "in" : "out", attributes: { ...node.attributes, backup: true } };
  });
}

/** The replicas without a link that serve reads, because neither the primary nor a healthy replica can. */
export function lastResortReplicas(
  state: Pick<StateView, "config" | "nodes" | "failovers">,
  cluster: string,
): readonly NodeRecord[] {
  const primary = currentPrimary(state, cluster);
  if (
    primary?.isServing === true &&
    primary.node.symptom !== "silent" &&
    primary.node.readObjection === undefined
  )
    return [];
  const replicas = clusterNodes(state, cluster).filter(
    ({ role, overlay }) => role === "replica" && overlay === null,
  );
  if (
    replicas.some(
      (node) => isReadyStandby(state, node) || (isActive(node) && heldStateOf(node) === "healthy"),
    )
  )
    return [];
  return replicas.filter((node) => node.symptom === "unlinked" && mayServeReads(state, node));
}

/** Checks that require the primary role leave replicas on standby, but a replica frontend should use them. */
export function isReadyStandby(state: Pick<StateView, "failovers">, node: NodeRecord): boolean {
  return node.rotation.rule === "standby" && heldStateOf(node) === "healthy" && mayServeReads(state, node);
}
