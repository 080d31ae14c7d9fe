/** The problems of agents. A report counts only while its agent is connected, because nothing else would withdraw it. */
import { groupBy } from "../../../../common/group-by.js";
import { describeObstacle } from "../../../fleet/declaration-rules.js";
import { counted } from "../../../../common/text/plural.js";
import type { AgentRecord } from "../../../state/model.js";
import { declaredNodes } from "../../../state/state.js";
import type { ControlContext, Problem } from "../../context.js";
import { sinceField } from "../since-field.js";

export function agentProblems({ replica }: ControlContext): Problem[] {
  return [...replica.state.agents.values()]
    // A drained host is expected to be shut down.
    .filter((agent) => agent.state === "lost" && agent.drain === undefined)
    .map((agent) => ({
      severity: "warning",
      subject: `agent ${agent.id}`,
      message: `The agent on host ${agent.host} is disconnected`,
      hint: disconnectedHint(agent, declaredNodes(replica.state, agent.id).length),
      consequence: "The coordinators check its nodes if they can reach them",
      ...sinceField(agent.sinceMs),
    }));
}

function disconnectedHint({ id, host }: AgentRecord, nodeCount: number): string {
  const nodes = nodeCount === 0 ? "" : ` and its ${counted(nodeCount, "node")}`;
  return `Start the agent on ${host}. If it is running, \`duck-agent status\` there shows why it cannot connect. Only if the host is gone, delete the agent${nodes}: duckctl agents remove ${id}`;
}

/** Nodes that an agent declares but that cannot be added. */
export function pendingNodeProblems({ replica, fleet, declarations }: ControlContext): Problem[] {
  return fleet.sessions().flatMap((session): Problem[] => {
    const { id, isConnected } = session;
    if (!isConnected || !replica.state.agents.has(id)) return [];
    const byObstacle = groupBy(declarations.waitingOf(id), (node) => node.obstacle);
    return [...byObstacle].map(([obstacle, nodes]) => ({
      severity: "warning",
      subject: `agent ${id}`,
      ...describeObstacle(replica.state, obstacle, session, nodes),
    }));
  });
}
