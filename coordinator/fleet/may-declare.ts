import { assertNever } from "../../common/errors.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { matchesName } from "../state/name-pattern.js";
import type { StateView } from "../state/model.js";
import { clusterConfig, clusterNodes, listed } from "../state/state.js";

/** Who declares nodes. */
export type Declarer = {
  readonly id: string;
  /** Only over TLS: all others come over a socket of whoever runs the coordinator. */
  readonly isCertified: boolean;
  /** That its certificate lets it know of; absent: all. */
  readonly clusters?: readonly string[];
};

export function mayKnow({ clusters }: Pick<Declarer, "clusters">, cluster: string): boolean {
  return clusters === undefined || clusters.includes(cluster);
}

/**
 * Why a node that an agent declares is not taken. `noCluster`: it is not configured; `notLetIn`: its cluster takes none
 * from this agent; `notCertified`: its certificate is for other clusters; `taken`: another agent, which is there, has declared it before.
 */
export type Obstacle = "noCluster" | "notLetIn" | "notCertified" | "taken";

/** Null: it is taken. */
export function obstacleTo(
  state: Pick<StateView, "config" | "nodes" | "agents" | "poolServers">,
  agent: Declarer,
  node: NodeRef,
): Obstacle | null {
  if (clusterConfig(state, node.cluster) === undefined) return "noCluster";
  if (!mayKnow(agent, node.cluster)) return "notCertified";
  if (agent.isCertified && !letsIn(state, agent.id, node.cluster)) return "notLetIn";
  const { source, declaredBy } = state.nodes.get(nodeKey(node)) ?? {};
  const isTaken = source === "agent" && declaredBy != null && declaredBy !== agent.id;
  return isTaken && state.agents.get(declaredBy)?.state === "connected" ? "taken" : null;
}

/**
 * Whoever is let in learns the secrets of the cluster's checks, and gets its traffic. Where the configuration does not
 * say whom, a cluster that lists nodes is complete, unless agents have declared some there before; one without is there
 * for them to fill.
 */
function letsIn(
  state: Pick<StateView, "config" | "nodes" | "poolServers">,
  agentId: string,
  cluster: string,
): boolean {
  const { agents, nodes = [] } = clusterConfig(state, cluster) ?? {};
  if (agents !== undefined) return agents.some((pattern) => matchesName(pattern, agentId));
  // It was told to start a node there.
  for (const server of state.poolServers.values())
    if (server.cluster === cluster && server.agentId === agentId) return true;
  if (nodes.length === 0) return true;
  return clusterNodes(state, cluster).some(({ source }) => source === "agent");
}

/** What people are told of nodes that wait for one reason. */
export function adviceOn(
  obstacle: Obstacle,
  agentId: string,
  nodes: readonly NodeRef[],
): { readonly message: string; readonly hint: string } {
  const declares = `The agent declares ${listed(nodes.map(nodeKey))}`;
  const clusters = [...new Set(nodes.map(({ cluster }) => cluster))].sort();
  switch (obstacle) {
    case "noCluster":
      return {
        message: `${declares}, but there is no cluster ${listed(clusters)}; nodes without a cluster are not checked`,
        hint: "Correct the cluster name in the agent's configuration file (see duckctl clusters list), or add the cluster",
      };
    case "notLetIn":
      return {
        message: `${declares}, but is not allowed to add nodes to cluster ${listed(clusters)}`,
        hint: `Allow the agent: clusters: {${clusters[0]}: {agents: [${agentId}]}}`,
      };
    case "notCertified":
      return {
        message: `${declares}, but its certificate does not cover cluster ${listed(clusters)}`,
        hint: `Issue a new certificate with duckctl tls issue agent ${agentId} --replace, and one --cluster for each of its clusters`,
      };
    case "taken":
      return {
        message: `${declares}, which another agent has already declared`,
        hint: "Give each node a unique address that all hosts can reach; see duckctl agents list",
      };
    default:
      return assertNever(obstacle);
  }
}
