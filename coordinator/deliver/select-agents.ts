import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { counted } from "../../common/text/plural.js";
import type { AgentSession } from "../fleet/fleet.js";
import type { AgentRecord } from "../state/model.js";
import { hasLabels } from "../state/triggers/host-runs.js";

type Candidate = Pick<AgentRecord, "id" | "labels" | "proxies">;

export type AgentSelection = {
  /** The IDs of the selected agents, sorted. */
  readonly ids: readonly string[];
  /** Why no agent was selected. Empty if any was. */
  readonly problem: string;
};

/**
 * Selects the agents that declare the load balancer in their own configuration and have all its labels. Labels only
 * narrow the selection, so an agent never writes a file that its configuration does not name. Pure.
 */
export function selectAgents(
  { name, agents: labels = {} }: Pick<BalancerConfig, "name" | "agents">,
  sessions: readonly (Candidate & Pick<AgentSession, "isConnected">)[],
  committed: Iterable<Candidate>,
): AgentSelection {
  // Later entries win: a live session is newer than the committed record, which is newer than a closed session.
  const known = new Map(
    [
      ...sessions.filter(({ isConnected }) => !isConnected),
      ...committed,
      ...sessions.filter(({ isConnected }) => isConnected),
    ].map((agent) => [agent.id, agent]),
  );
  const declaring = [...known.values()].filter(({ proxies }) => proxies.includes(name));
  const wanted = Object.entries(labels);
  const ids = declaring
    .filter((agent) => hasLabels(agent, labels))
    .map(({ id }) => id)
    .sort();
  if (ids.length > 0) return { ids, problem: "" };
  const labelText = wanted.map(([key, value]) => `${key}: ${value}`).join(", ");
  const problem =
    declaring.length === 0
      ? `No agent manages this load balancer: add "${name}" to agent.proxies on the proxy's host`
      : `No agent manages this load balancer: it is in agent.proxies of ${counted(declaring.length, "agent")}, but none has the labels {${labelText}}`;
  return { ids, problem };
}
