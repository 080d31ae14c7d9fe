import { nodeKey } from "../../../../common/model/node.js";
import type { AgentJson } from "../../live/model.js";

/** The choices of the state filter. */
export const AGENT_STATES = [
  ["", "All states"],
  ["connected", "Connected"],
  ["lost", "Lost"],
  ["drained", "Draining or drained"],
  ["overloaded", "Overloaded"],
] as const;

export function hasState({ state, drain, selfDoubt }: AgentJson, wanted: string): boolean {
  if (wanted === "drained") return drain !== null;
  if (wanted === "overloaded") return selfDoubt > 0;
  return wanted === "" || state === wanted;
}

export function labelsOf({ labels }: AgentJson): readonly string[] {
  return Object.entries(labels).map(([name, value]) => `${name}=${value}`);
}

export function matchesText(agent: AgentJson, filter: string): boolean {
  const { id, host, zone, version, addresses, proxies } = agent;
  const wanted = filter.trim().toLowerCase();
  return [id, host, zone, version, ...addresses, ...proxies, ...labelsOf(agent)].some((text) =>
    text.toLowerCase().includes(wanted),
  );
}

/**
 * The event stream does not report changes of overload and open connections, so these come from a polled list.
 * Everything else comes from the stream, which is more recent.
 */
export function withMeasurements(streamed: readonly AgentJson[], polled: readonly AgentJson[]): AgentJson[] {
  const byId = new Map(polled.map((agent) => [agent.id, agent]));
  return streamed.map((agent) => {
    const measured = byId.get(agent.id);
    if (measured === undefined || agent.state === "lost") return agent;
    const open = new Map(measured.drain?.nodes.map((node) => [nodeKey(node), node.connections]));
    const drain = agent.drain && {
      ...agent.drain,
      nodes: agent.drain.nodes.map((node) =>
        node.state === "draining"
          ? { ...node, connections: open.get(nodeKey(node)) ?? node.connections }
          : node,
      ),
    };
    return { ...agent, selfDoubt: measured.selfDoubt, selfDoubtCause: measured.selfDoubtCause, drain };
  });
}
