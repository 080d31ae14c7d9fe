/** Chores: commands other than decisions that the leader proposes as time passes or agents come and go. */
import { isLocalAddress } from "../../common/net/loopback.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import { AGENT_GRACE_MS } from "../../common/model/lost-agents.js";
import type { AgentDescription, NodeRecord, StateView } from "../state/model.js";
import { allows } from "../state/features.js";
import { clustersOfDueIncidents } from "../state/triggers/incidents.js";
import { clustersToRotate } from "../state/nodes/rotation.js";
import type { RotationState } from "../state/nodes/rotation.js";
import { clusterNodes } from "../state/state.js";
import type { Chore } from "../state/commands.js";

export type AgentSessionInfo = AgentDescription & {
  readonly isConnected: boolean;
  readonly proxies: readonly string[];
  readonly commands?: readonly string[];
  readonly networkIdentity: string;
  readonly lostCause: string;
  readonly hasGoneSilent?: boolean;
  /** The nodes that the agent can fence. Null or absent until it has reported them. */
  readonly guards?: readonly NodeKey[] | null;
};

/** An agent that stays lost this long is removed, together with the nodes that it declared. */
export const AGENT_RETENTION_MS = 86_400_000;

/** Records agents that connected, changed or stayed disconnected. `disconnectedAtMs` uses the clock of `nowMs`. */
export function agentChores(
  state: Pick<StateView, "agents" | "joinedAgents" | "featureLevel" | "nodes">,
  sessions: readonly AgentSessionInfo[],
  disconnectedAtMs: (agentId: string) => number,
  nowMs: number,
): readonly Chore[] {
  const storesFencing = allows(state, "storedFencing");
  const found = sessions
    // A report that predates a rename must not undo it.
    .map((agent) => (agent.guards?.some((key) => !state.nodes.has(key)) ? { ...agent, guards: null } : agent))
    .filter((agent) => agent.isConnected && !isRecorded(state, agent))
    .map((each): Chore => {
      const { id, bootId, host, zone, labels, version, proxies, networkIdentity, commands = [] } = each;
      const guards = each.guards ?? state.agents.get(id)?.guards ?? [];
      const agent = {
        id,
        bootId,
        host,
        zone,
        labels,
        version,
        proxies,
        networkIdentity,
        ...(storesFencing && guards.length > 0 ? { guards } : {}),
        ...(commands.length > 0 ? { commands } : {}),
      };
      const hasJoined = allows(state, "conditionalAgents") && state.joinedAgents.has(id);
      const condition = hasJoined ? { ifJoined: true as const } : {};
      return { key: `agent ${id}`, command: { type: "agentFound", agent, ...condition } };
    });
  const byId = new Map(sessions.map((agent) => [agent.id, agent]));
  const lost = [...state.agents.values()]
    .filter((record) => record.state === "connected" && byId.get(record.id)?.isConnected !== true)
    .filter((record) => nowMs - disconnectedAtMs(record.id) >= AGENT_GRACE_MS)
    .map(({ id, bootId }): Chore => {
      const agent = byId.get(id);
      const cause = agent?.lostCause ?? "";
      const hasEnded = agent !== undefined && agent.hasGoneSilent !== true;
      const command = {
        type: "agentLost",
        agentId: id,
        bootId,
        cause: cause || "it did not reconnect",
        ...(storesFencing && hasEnded ? { hasEnded: true as const } : {}),
      } as const;
      return { key: `agent ${id}`, command };
    });
  return [...found, ...lost];
}

/**
 * Handles timers that have expired: overrides, host drains, rotation delays, incidents, and the purging of down nodes
 * and lost agents. `leaderNowMs` is in Unix milliseconds.
 */
export function nodeChores(
  state: RotationState & Pick<StateView, "incidents" | "agents">,
  leaderNowMs: number,
): readonly Chore[] {
  const overrideEnds = expiredOverlays(state, leaderNowMs).map(({ node, untilMs }): Chore => ({
    key: `overlay ${nodeKey(node)}`,
    // `ifUntilMs` protects a new override that an operator sets concurrently.
    command: { type: "setOverlay", node, overlay: null, ifUntilMs: untilMs },
  }));
  const rotating = allows(state, "rotation")
    ? [...new Set([...clustersToRotate(state, leaderNowMs), ...clustersOfDueIncidents(state, leaderNowMs)])]
    : [];
  const rotate: readonly Chore[] =
    rotating.length === 0 ? [] : [{ key: "rotate", command: { type: "rotate", clusters: rotating } }];
  const undrains = [...state.agents.values()].flatMap(({ id: agentId, drain }): Chore[] => {
    const ifUntilMs = drain?.untilMs ?? Infinity;
    if (ifUntilMs > leaderNowMs) return [];
    return [{ key: `drain ${agentId}`, command: { type: "undrainAgent", agentId, ifUntilMs } }];
  });
  const reason = "down for longer than purge_unavailable";
  const purged = Object.values(state.config.value.clusters)
    .flatMap(({ name, purgeUnavailableMs }) =>
      purgeUnavailableMs === null || isMostlyDown(state, name) ? [] : clusterNodes(state, name),
    )
    .filter((record) => isPurgeDue(record, state, leaderNowMs))
    .map(({ cluster, addr }): Chore => ({
      key: `purge ${nodeKey({ cluster, addr })}`,
      command: { type: "removeNode", node: { cluster, addr }, reason },
    }));
  const removals = expiredAgents(state, leaderNowMs).map((agentId): Chore => ({
    key: `agent ${agentId}`,
    command: { type: "removeAgent", agentId },
  }));
  return [...overrideEnds, ...undrains, ...rotate, ...purged, ...removals];
}

/**
 * Lost agents to remove, which would otherwise pile up where hosts are short-lived. An agent stays if its nodes may
 * still be serving, because missing reports must never remove a node.
 */
function expiredAgents(state: Pick<StateView, "nodes" | "agents">, leaderNowMs: number): readonly string[] {
  const expired = [...state.agents.values()].filter(
    (agent) =>
      agent.state === "lost" &&
      agent.drain === undefined &&
      // Without the agent's record, any server at the address of such a node would be trusted.
      [...(agent.guards ?? []), ...(agent.formerGuards ?? [])].every(
        (key) => !state.nodes.has(key) || state.nodes.get(key)?.declaredBy === agent.id,
      ) &&
      leaderNowMs - agent.sinceMs >= AGENT_RETENTION_MS,
  );
  if (expired.length === 0) return [];
  const neededAgents = new Set<string>();
  for (const node of state.nodes.values())
    if (node.declaredBy !== null && !isRemovableWithAgent(node, state)) neededAgents.add(node.declaredBy);
  return expired.map(({ id }) => id).filter((id) => !neededAgents.has(id));
}

/**
 * Whether a node can be removed together with its lost agent. A node with a local address can: it is reachable only
 * on its own host, and an agent there would declare it again.
 */
function isRemovableWithAgent(node: NodeRecord, state: Pick<StateView, "nodes">): boolean {
  if (node.overlay !== null) return false;
  return isLocalAddress(node.addr) || (node.state === "down" && !isMostlyDown(state, node.cluster));
}

/** The operator overrides that have expired. The state machine has no clock, so the leader removes them by command. */
export function expiredOverlays(
  state: Pick<StateView, "nodes">,
  nowMs: number,
): readonly { readonly node: NodeRef; readonly untilMs: number }[] {
  const expired: { node: NodeRef; untilMs: number }[] = [];
  for (const { cluster, addr, overlay } of state.nodes.values()) {
    // The overrides of a drained host end together, through `undrainAgent`.
    if (overlay === null || overlay.untilMs === null || overlay.untilMs > nowMs || overlay.host !== undefined)
      continue;
    expired.push({ node: { cluster, addr }, untilMs: overlay.untilMs });
  }
  return expired;
}

function isRecorded(state: Pick<StateView, "agents" | "featureLevel">, agent: AgentSessionInfo): boolean {
  const record = state.agents.get(agent.id);
  return (
    record?.state === "connected" &&
    record.bootId === agent.bootId &&
    record.host === agent.host &&
    record.zone === agent.zone &&
    record.version === agent.version &&
    record.networkIdentity === agent.networkIdentity &&
    sameLabels(record.labels, agent.labels) &&
    sameEntries(record.proxies, agent.proxies) &&
    sameEntries(record.commands ?? [], agent.commands ?? []) &&
    (!allows(state, "storedFencing") || sameEntries(record.guards ?? [], agent.guards ?? record.guards ?? []))
  );
}

function sameLabels(one: AgentSessionInfo["labels"], other: AgentSessionInfo["labels"]): boolean {
  const keys = Object.keys(one);
  return keys.length === Object.keys(other).length && keys.every((key) => one[key] === other[key]);
}

function sameEntries(one: readonly unknown[], other: readonly unknown[]): boolean {
  if (one.length !== other.length) return false;
  return (
    one.every((entry, at) => entry === other[at]) ||
    JSON.stringify([...one].sort()) === JSON.stringify([...other].sort())
  );
}

/** Whether a node was down for `purge_unavailable`. One that is disabled, draining or in maintenance is kept. */
function isPurgeDue(record: NodeRecord, state: Pick<StateView, "config">, leaderNowMs: number): boolean {
  const afterMs = state.config.value.clusters[record.cluster]?.purgeUnavailableMs ?? null;
  if (afterMs === null || record.state !== "down") return false;
  const isSetAside = record.overlay !== null && record.overlay.kind !== "spare";
  return !isSetAside && leaderNowMs - record.sinceMs >= afterMs;
}

/** If most nodes are down, the observers or the network are the likelier cause, so nothing is purged. */
function isMostlyDown(state: Pick<StateView, "nodes">, cluster: string): boolean {
  const nodes = clusterNodes(state, cluster);
  return nodes.filter((node) => node.state === "down").length * 2 > nodes.length;
}
