import { assertNever } from "../../common/errors.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeAttributes, NodeRef } from "../../common/model/node.js";
import { shellArg } from "../../common/text/shell-quote.js";
import { matchesName } from "../state/name-pattern.js";
import type { StateView } from "../state/model.js";
import { clusterConfig, clusterNodes, quoteList } from "../state/state.js";
import type { AgentAccess } from "./fleet.js";
import { mayAccessCluster } from "./fleet.js";

/** An agent that declares nodes, that is, registers the servers on its host as nodes of a cluster. */
export type Declarer = AgentAccess & {
  readonly id: string;
  /** The agent connected over TLS. Otherwise it uses the local socket of the coordinator's operator, and is trusted. */
  readonly isCertified: boolean;
};

/**
 * Why a declared node is not accepted. `noCluster`: its cluster is not configured. `notAllowed`: the cluster accepts no
 * nodes from this agent. `notCertified`: the agent's certificate does not cover the cluster. `taken`: another connected
 * agent declared the node first.
 */
export type DeclarationObstacle = "noCluster" | "notAllowed" | "notCertified" | "taken";

/** Why the agent may not declare this node. Null if it may. */
export function obstacleTo(
  state: Pick<StateView, "config" | "nodes" | "agents" | "poolServers">,
  agent: Declarer,
  node: NodeRef & { readonly isStopped?: true },
): DeclarationObstacle | null {
  if (clusterConfig(state, node.cluster) === undefined) return "noCluster";
  if (!mayAccessCluster(agent, node.cluster)) return "notCertified";
  if (agent.isCertified && !clusterAcceptsAgent(state, agent.id, node.cluster)) return "notAllowed";
  const { source, declaredBy, isStopped } = state.nodes.get(nodeKey(node)) ?? {};
  // In a network that spans hosts, a container can get the address of one that is stopped on another host.
  if (isStopped === true && node.isStopped !== true) return null;
  const owner = source === "agent" && declaredBy != null ? state.agents.get(declaredBy) : undefined;
  if (owner === undefined || owner.id === agent.id) return null;
  // The container on the other host keeps running when its agent is lost, so a stopped one must not replace it.
  const isStoppedElsewhere = node.isStopped === true && owner.host !== state.agents.get(agent.id)?.host;
  return owner.state === "connected" || isStoppedElsewhere ? "taken" : null;
}

/**
 * An accepted agent learns the secrets in the cluster's checks and receives its traffic. Without an `agents` setting, a
 * cluster is open to all agents only if it lists no nodes or already has declared ones.
 */
function clusterAcceptsAgent(
  state: Pick<StateView, "config" | "nodes" | "poolServers">,
  agentId: string,
  cluster: string,
): boolean {
  const { agents, nodes = [] } = clusterConfig(state, cluster) ?? {};
  if (agents !== undefined) return agents.some((pattern) => matchesName(pattern, agentId));
  // The agent was ordered to start a pool server in this cluster.
  for (const server of state.poolServers.values())
    if (server.cluster === cluster && server.agentId === agentId) return true;
  if (nodes.length === 0) return true;
  return clusterNodes(state, cluster).some(({ source }) => source === "agent");
}

/** The operator's message and hint for nodes that have the same obstacle. */
export function describeObstacle(
  state: Pick<StateView, "nodes">,
  obstacle: DeclarationObstacle,
  { id: agentId, clusters: certified = [] }: Pick<Declarer, "id" | "clusters">,
  nodes: readonly (NodeRef & { readonly attributes?: NodeAttributes })[],
): { readonly message: string; readonly hint: string } {
  const containers = nodes.flatMap(({ attributes }) => attributes?.["container"]?.toString() ?? []);
  const origin = containers.length === 0 ? "" : ` (container ${quoteList(containers)})`;
  const declares = `The agent declares ${quoteList(nodes.map(nodeKey))}${origin}`;
  const clusters = [...new Set(nodes.map(({ cluster }) => cluster))].sort();
  switch (obstacle) {
    case "noCluster":
      return {
        message: `${declares}, but there is no cluster ${quoteList(clusters)}; nodes without a cluster are not checked`,
        hint: "Correct the cluster name in the agent's configuration file or the node's label (see duckctl clusters list), or add the cluster",
      };
    case "notAllowed":
      return {
        message: `${declares}, but is not allowed to add nodes to cluster ${quoteList(clusters)}`,
        hint: `Allow the agent: clusters: {${clusters[0]}: {agents: [${agentId}]}}`,
      };
    case "notCertified": {
      // Without --cluster, the new certificate would cover every cluster.
      const flags = [...certified, ...clusters].map((name) => `--cluster ${shellArg(name)}`).join(" ");
      return {
        message: `${declares}, but its certificate does not cover cluster ${quoteList(clusters)}`,
        hint: `If the agent may access that cluster, run on the host that has the CA key: duckctl tls issue agent ${agentId} --replace ${flags}. Then copy the new files to the agent's host`,
      };
    }
    case "taken": {
      const owners = [...new Set(nodes.flatMap((node) => state.nodes.get(nodeKey(node))?.declaredBy ?? []))];
      return {
        message: `${declares}, which agent ${quoteList(owners)} has already declared`,
        hint: "If both agents mean the same server, remove it from one agent's file or labels. Otherwise give each server a unique address that all hosts can reach",
      };
    }
    default:
      return assertNever(obstacle);
  }
}
