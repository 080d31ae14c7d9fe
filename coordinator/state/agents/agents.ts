/** Commands that record when agents connect, disconnect and are removed. */
import { nodeKey } from "../../../common/model/node.js";
import { forgetCertificateOf } from "../tier/conditions.js";
import type { AgentRecord, CommandResult, StateView } from "../model.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { quoteList } from "../state.js";

type AgentFoundCommand = {
  readonly type: "agentFound";
  readonly agent: Omit<AgentRecord, "state" | "sinceMs" | "drain">;
  /** The agent has a self-signed certificate. Its removal, which revokes that, may precede this command in the log. */
  readonly ifJoined?: true;
};

/** Records that an agent has connected, or that its details have changed. */
export function agentFound(context: ApplyContext, { agent, ifJoined }: AgentFoundCommand): CommandResult {
  if (ifJoined === true && !context.state.joinedAgents.has(agent.id))
    return refused("CONFLICT", `Agent "${agent.id}" was removed in the meantime`);
  const existing = context.state.agents.get(agent.id);
  const isNewConnection =
    existing === undefined || existing.state === "lost" || existing.bootId !== agent.bootId;
  const sinceMs = isNewConnection ? context.atMs : existing.sinceMs;
  const drain = existing?.drain === undefined ? {} : { drain: existing.drain };
  // Keep the spread last. Otherwise Node 20 gives each record its own hidden class, and reads are ten times slower.
  context.state.agents.set(agent.id, { state: "connected", sinceMs, ...agent, ...drain });
  if (!isNewConnection) return ACCEPTED;
  const verb =
    existing === undefined
      ? "connected for the first time"
      : existing.bootId === agent.bootId
        ? "reconnected"
        : "restarted";
  context.emit({
    type: "agent.found",
    message: `Agent "${agent.id}" on ${agent.host} ${verb}`,
    data: {
      agent: agent.id,
      host: agent.host,
      zone: agent.zone,
      version: agent.version,
      bootId: agent.bootId,
    },
  });
  return ACCEPTED;
}

type AgentLostCommand = {
  readonly type: "agentLost";
  readonly agentId: string;
  readonly bootId: string;
  readonly cause: string;
  /** The agent has exited, as opposed to being unreachable. */
  readonly hasEnded?: true;
};

/** Marks an agent as lost. The nodes on its host keep their states. */
export function agentLost(context: ApplyContext, command: AgentLostCommand): CommandResult {
  const { agentId, bootId, cause, hasEnded } = command;
  const existing = context.state.agents.get(agentId);
  if (existing === undefined) return unknownAgent(context, agentId);
  if (existing.bootId !== bootId) {
    return refused(
      "CONFLICT",
      `Agent "${agentId}" has restarted in the meantime (boot ID ${existing.bootId}, not ${bootId})`,
    );
  }
  if (existing.state === "lost") return ACCEPTED;
  const keepsGuards = existing.guards !== undefined && allows(context.state, "leaseTerms");
  const former = keepsGuards ? { formerGuards: existing.guards } : {};
  const guards = hasEnded === true ? { guards: [], ...former } : {};
  context.state.agents.set(agentId, { ...existing, ...guards, state: "lost", sinceMs: context.atMs });
  context.emit({
    type: "agent.lost",
    message: `Agent "${agentId}" on ${existing.host} disconnected: ${cause}`,
    data: { agent: agentId, host: existing.host, zone: existing.zone, cause },
  });
  return ACCEPTED;
}

/** Removes a lost agent that will not return, and the nodes that it declared. */
type RemoveAgentCommand = {
  readonly type: "removeAgent";
  readonly agentId: string;
  /** A permanent removal by an operator: it frees the name and revokes the agent's self-signed certificate. */
  readonly isForGood?: true;
  /** Also remove the agent while it is connected, if it has such a certificate. */
  readonly isConnectedToo?: true;
};

/** A connected agent cannot be removed, unless that also revokes its certificate: it would reconnect immediately. */
export function isRemovable(
  state: Pick<StateView, "agents" | "joinedAgents">,
  { agentId, isForGood, isConnectedToo }: RemoveAgentCommand,
): boolean {
  if (state.agents.get(agentId)?.state !== "connected") return true;
  return isForGood === true && isConnectedToo === true && state.joinedAgents.has(agentId);
}

export function removeAgent(context: ApplyContext, command: RemoveAgentCommand): CommandResult {
  const { agentId, isForGood } = command;
  const existing = context.state.agents.get(agentId);
  const hasJoined = isForGood === true && context.state.joinedAgents.has(agentId);
  if (existing !== undefined && !isRemovable(context.state, command)) {
    const message = `Cannot remove agent "${agentId}": it is still connected; stop it on ${existing.host}, wait a few seconds, and try again`;
    return refused("CONFLICT", message);
  }
  if (hasJoined) context.state.joinedAgents.delete(agentId);
  if (existing === undefined) return hasJoined ? ACCEPTED : unknownAgent(context, agentId);
  const nodes = [...context.state.nodes.values()].filter((node) => node.declaredBy === agentId);
  for (const node of nodes) context.removeNode(node);
  context.state.agents.delete(agentId);
  forgetCertificateOf(context.state, agentId);
  // The host of a removed agent cannot be undrained, so the overrides on its remaining nodes become ordinary ones.
  for (const node of context.state.nodes.values()) {
    if (node.overlay?.host !== agentId) continue;
    const { host: _host, ...overlay } = node.overlay;
    context.replaceNode({ ...node, overlay });
  }
  for (const [key, { target }] of context.state.deliveries) {
    if (target === agentId) context.state.deliveries.delete(key);
  }
  const suffix = nodes.length === 0 ? "" : ` with the nodes it declared: ${quoteList(nodes.map(nodeKey))}`;
  context.emit({
    type: "agent.removed",
    message: `Agent "${agentId}" on ${existing.host} was removed${suffix}`,
    data: { agent: agentId, host: existing.host, nodes: nodes.map(nodeKey), by: context.by },
  });
  return ACCEPTED;
}

function unknownAgent(context: ApplyContext, agentId: string): CommandResult {
  const names = quoteList([...context.state.agents.keys()].sort());
  return refused("NOT_FOUND", `Agent "${agentId}" not found; known agents: ${names}`);
}
