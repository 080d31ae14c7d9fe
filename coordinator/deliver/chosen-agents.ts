import type { BalancerConfig } from "../../common/config/model.js";
import { counted } from "../../common/text/plural.js";
import type { AgentSession } from "../fleet/fleet.js";
import type { AgentRecord } from "../state/model.js";

type Candidate = Pick<AgentRecord, "id" | "labels" | "proxies">;

export type ChosenAgents = {
  /** Ids, sorted. */
  readonly ids: readonly string[];
  /** Why there are none, for people; empty when there are. */
  readonly problem: string;
};

/**
 * Which agents deliver a balancer: those whose own configuration declares it, and which bear all the labels that it
 * asks for. Labels only narrow: no label makes an agent write what its own file does not name. Pure.
 */
export function chosenAgents(
  { name, agents: labels = {} }: Pick<BalancerConfig, "name" | "agents">,
  sessions: readonly (Candidate & Pick<AgentSession, "isConnected">)[],
  committed: Iterable<Candidate>,
): ChosenAgents {
  // What an agent says itself is newer than what is committed of it, and that is newer than what it said before it left.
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
    .filter((agent) =>
      wanted.every(([key, value]) => Object.hasOwn(agent.labels, key) && agent.labels[key] === value),
    )
    .map(({ id }) => id)
    .sort();
  if (ids.length > 0) return { ids, problem: "" };
  const asked = wanted.map(([key, value]) => `${key}: ${value}`).join(", ");
  const problem =
    declaring.length === 0
      ? `No agent manages this load balancer: add "${name}" to agent.proxies on the proxy's host`
      : `No agent manages this load balancer: it is in agent.proxies of ${counted(declaring.length, "agent")}, but none has the labels {${asked}}`;
  return { ids, problem };
}
