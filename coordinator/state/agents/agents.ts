import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { forgetCertificateOf } from "../tier/conditions.js";
import type { AgentRecord, CommandResult, StateView } from "../model.js";
import { ACCEPTED, refused } from "../context.js";
import type { Context } from "../context.js";
import { listed } from "../state.js";

/** The agent that was last known to keep a Redis from taking writes unless it may, and has not ended since. */
export function recordedGuard(state: Pick<StateView, "agents">, node: NodeRef): string | undefined {
  const key = nodeKey(node);
  return [...state.agents.values()].find(({ guards }) => guards?.includes(key) === true)?.id;
}

type AgentFoundCommand = {
  readonly type: "agentFound";
  readonly agent: Omit<AgentRecord, "state" | "sinceMs" | "drain">;
};

/** An agent has connected, or tells something new about itself. */
export function agentFound(context: Context, { agent }: AgentFoundCommand): CommandResult {
  const known = context.state.agents.get(agent.id);
  const isNews = known === undefined || known.state === "lost" || known.bootId !== agent.bootId;
  const sinceMs = isNews ? context.atMs : known.sinceMs;
  const drain = known?.drain === undefined ? {} : { drain: known.drain };
  // Not the spread first: Node 20 then gives each record a shape of its own, and reads them ten times as slowly.
  context.state.agents.set(agent.id, { state: "connected", sinceMs, ...agent, ...drain });
  if (!isNews) return ACCEPTED;
  const how =
    known === undefined
      ? "connected for the first time"
      : known.bootId === agent.bootId
        ? "reconnected"
        : "restarted";
  context.emit({
    type: "agent.found",
    message: `Agent "${agent.id}" on ${agent.host} ${how}`,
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

/** Says nothing about the nodes beside the agent: they keep their states. */
export function agentLost(context: Context, command: AgentLostCommand): CommandResult {
  const { agentId, bootId, cause, hasEnded } = command;
  const known = context.state.agents.get(agentId);
  if (known === undefined) return unknownAgent(context, agentId);
  if (known.bootId !== bootId) {
    return refused(
      "CONFLICT",
      `Agent "${agentId}" has restarted in the meantime (boot ID ${known.bootId}, not ${bootId})`,
    );
  }
  if (known.state === "lost") return ACCEPTED;
  const guards = hasEnded === true ? { guards: [] } : {};
  context.state.agents.set(agentId, { ...known, ...guards, state: "lost", sinceMs: context.atMs });
  context.emit({
    type: "agent.lost",
    message: `Agent "${agentId}" on ${known.host} disconnected: ${cause}`,
    data: { agent: agentId, host: known.host, zone: known.zone, cause },
  });
  return ACCEPTED;
}

/** Removes a lost agent that will not return, and the nodes that it declared. */
type RemoveAgentCommand = {
  readonly type: "removeAgent";
  readonly agentId: string;
  /** An operator requested it: this frees the name and revokes the agent's self-signed certificate. */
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

export function removeAgent(context: Context, command: RemoveAgentCommand): CommandResult {
  const { agentId, isForGood } = command;
  const known = context.state.agents.get(agentId);
  const hasJoined = isForGood === true && context.state.joinedAgents.has(agentId);
  if (known !== undefined && !isRemovable(context.state, command)) {
    const message = `Cannot remove agent "${agentId}": it is still connected; stop it on ${known.host}, wait a few seconds, and try again`;
    return refused("CONFLICT", message);
  }
  if (hasJoined) context.state.joinedAgents.delete(agentId);
  if (known === undefined) return hasJoined ? ACCEPTED : unknownAgent(context, agentId);
  const nodes = [...context.state.nodes.values()].filter((node) => node.declaredBy === agentId);
  for (const node of nodes) context.removeNode(node);
  context.state.agents.delete(agentId);
  forgetCertificateOf(context.state, agentId);
  // Nobody can give the others back any more but one by one.
  for (const node of context.state.nodes.values()) {
    if (node.overlay?.host !== agentId) continue;
    const { host: _gone, ...overlay } = node.overlay;
    context.replaceNode({ ...node, overlay });
  }
  for (const [key, { target }] of context.state.deliveries) {
    if (target === agentId) context.state.deliveries.delete(key);
  }
  const what = nodes.length === 0 ? "" : ` with the nodes it declared: ${listed(nodes.map(nodeKey))}`;
  context.emit({
    type: "agent.removed",
    message: `Agent "${agentId}" on ${known.host} was removed${what}`,
    data: { agent: agentId, host: known.host, nodes: nodes.map(nodeKey), by: context.by },
  });
  return ACCEPTED;
}

function unknownAgent(context: Context, agentId: string): CommandResult {
  const names = listed([...context.state.agents.keys()].sort());
  return refused("NOT_FOUND", `Agent "${agentId}" not found; known agents: ${names}`);
}
