/** Which nodes can get which traffic. Load balancers, discovery and Sentinel replies all use these rules. */
import { hasInfoCheck, hasRoleCheck } from "../../../common/config/cluster-types.js";
import type { FrontendConfig } from "../../../common/config/schema/balancers/frontend.js";
import type { NodeAttributes, Rotation } from "../../../common/model/node.js";
import type { NodeRecord, StateView } from "../model.js";
import { currentPrimary, primaryRecord } from "../failover/primary.js";
import { allows } from "../features.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../state.js";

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

/** Whether a node other than the primary has the data. Its health and overrides may still keep readers away. */
export function mayServeReads(state: Pick<StateView, "failovers">, node: NodeRecord): boolean {
  if (node.readObjection !== undefined) return false;
  switch (node.role) {
    case "replica":
      return true;
    case "primary": {
      // A switchover leaves the former primary in sync, before a health check reports its new role.
      const record = primaryRecord(state, node.cluster);
      return record?.from === node.addr && node.cutIndex < (record.end.index ?? 0);
    }
    case null:
      // A node can be healthy without a role only if its checks report none. They are then the only evidence.
      return heldStateOf(node) === "healthy" && node.standby === "";
  }
}

/** False if an attribute keeps new traffic from the node even in rotation, so that it cannot replace another node. */
export function acceptsTraffic(state: Pick<StateView, "config">, node: NodeRecord): boolean {
  return node.attributes["weight"] !== 0 && nginxExclusionOf(state, node) === undefined;
}

/** The attribute that marks the node as down in nginx, if an nginx routes to its cluster. */
export function nginxExclusionOf(
  { config }: Pick<StateView, "config">,
  { cluster, attributes }: NodeRecord,
): string | undefined {
  return ["down", "drain"].find(
    (name) =>
      attributes[name] === true &&
      Object.values(config.value.balancers).some(
        ({ type, clusters }) => type === "nginx" && clusters.includes(cluster),
      ),
  );
}
