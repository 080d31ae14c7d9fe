import type { NodeRecord } from "../../../state/model.js";
import type { ControlContext, Problem } from "../../context.js";

/**
 * With several coordinators, a loopback address is ambiguous, so only an agent can check such a node. An agent's own
 * node is unchecked only if the agent's certificate lacks the cluster, which is reported as a problem of the agent.
 */
export function uncheckableNodeProblems({ replica, fleet }: ControlContext): Problem[] {
  return [...replica.state.nodes.values()]
    .filter((node) => node.source !== "agent" && fleet.localAgentOf(node) === null && !fleet.canReach(node))
    .map((node) => ({
      severity: "error",
      subject: `node ${node.cluster}/${node.addr}`,
      message:
        "The node cannot be checked: its address is local (loopback or a socket), and no agent declares it",
      hint: remedyFor(node),
    }));
}

/** An agent cannot take over a node from the file or the API, so that entry has to go. */
function remedyFor({ cluster, addr, source }: NodeRecord): string {
  const declare =
    "Use an address that all hosts can reach. Or declare the node in the agent on its host (agent: nodes: …)";
  if (source === "api")
    return `${declare}. Only then delete this entry, so that the agent's replaces it: duckctl nodes remove ${cluster} ${addr}`;
  return `${declare}, and delete it from clusters.${cluster}.nodes`;
}
