/** What the leader commits besides cuts because time passed or an agent came or went. */
import { isLocalAddress } from "../../common/net/loopback.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { Command } from "../state/commands.js";
import { allows } from "../state/features.js";
import { clustersOfDueIncidents } from "../state/triggers/incidents.js";
import { clustersToRotate } from "../state/nodes/rotation.js";
import { clusterNodes } from "../state/state.js";

/** An agent as this coordinator sees it. */
export type SeenAgent = {
  readonly id: string;
  readonly bootId: string;
  readonly host: string;
  readonly zone: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly version: string;
  readonly isConnected: boolean;
  readonly proxies: readonly string[];
  readonly commands?: readonly string[];
  readonly networkIdentity: string;
  readonly lostCause: string;
  readonly hasGoneSilent?: boolean;
  /** Null or left out: it has not told yet. */
  readonly guards?: readonly NodeKey[] | null;
};

/** A command with a name of its own, so that nobody proposes it twice at once. */
export type Chore = { readonly key: string; readonly command: Command };

/** An agent that comes back within this time was never lost. Milliseconds. */
export const AGENT_GRACE_MS = 3_000;

/** An agent that stays lost so long is forgotten, with what it declared. Milliseconds. */
export const AGENT_KEPT_MS = 86_400_000;

/** Agents that came, changed, or have been away for the grace; `awaySinceMs` in the time of `nowMs`. */
export function agentChores(
  state: Pick<StateView, "agents" | "featureLevel">,
  seen: readonly SeenAgent[],
  awaySinceMs: (agentId: string) => number,
  nowMs: number,
): readonly Chore[] {
  const areGuardsKnown = allows(state, "knownGuards");
  const found = seen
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
        ...(areGuardsKnown && guards.length > 0 ? { guards } : {}),
        ...(commands.length > 0 ? { commands } : {}),
      };
      return { key: `agent ${id}`, command: { type: "agentFound", agent } };
    });
  const here = new Map(seen.map((agent) => [agent.id, agent]));
  const lost = [...state.agents.values()]
    .filter((record) => record.state === "connected" && here.get(record.id)?.isConnected !== true)
    .filter((record) => nowMs - awaySinceMs(record.id) >= AGENT_GRACE_MS)
    .map(({ id, bootId }): Chore => {
      const agent = here.get(id);
      const cause = agent?.lostCause ?? "";
      const hasEnded = agent !== undefined && agent.hasGoneSilent !== true;
      const command = {
        type: "agentLost",
        agentId: id,
        bootId,
        cause: cause || "it did not reconnect",
        ...(areGuardsKnown && hasEnded ? { hasEnded: true as const } : {}),
      } as const;
      return { key: `agent ${id}`, command };
    });
  return [...found, ...lost];
}

/**
 * What time has ended: overlays, waiting in or out of rotation, and the patience with nodes that stay down.
 * `leaderNowMs`: Unix milliseconds.
 */
export function nodeChores(
  state: Pick<
    StateView,
    "nodes" | "config" | "panics" | "failovers" | "incidents" | "featureLevel" | "agents"
  >,
  leaderNowMs: number,
): readonly Chore[] {
  const ended = expiredOverlays(state, leaderNowMs).map(({ node, untilMs }): Chore => ({
    key: `overlay ${nodeKey(node)}`,
    // An operator may be setting a new one in this moment: only the one that ran out is ended.
    command: { type: "setOverlay", node, overlay: null, ifUntilMs: untilMs },
  }));
  const rotating = allows(state, "rotation")
    ? [...new Set([...clustersToRotate(state, leaderNowMs), ...clustersOfDueIncidents(state, leaderNowMs)])]
    : [];
  const rotate: readonly Chore[] =
    rotating.length === 0 ? [] : [{ key: "rotate", command: { type: "rotate", clusters: rotating } }];
  const returning = [...state.agents.values()].flatMap(({ id: agentId, drain }): Chore[] => {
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
  const forgotten = goneAgents(state, leaderNowMs).map((agentId): Chore => ({
    key: `agent ${agentId}`,
    command: { type: "removeAgent", agentId },
  }));
  return [...ended, ...returning, ...rotate, ...purged, ...forgotten];
}

/**
 * Where machines come and go, each has an agent with a name of its own. One whose nodes may still serve stays, for silence
 * removes nobody.
 */
function goneAgents(state: Pick<StateView, "nodes" | "agents">, leaderNowMs: number): readonly string[] {
  const gone = [...state.agents.values()].filter(
    (agent) =>
      agent.state === "lost" && agent.drain === undefined && leaderNowMs - agent.sinceMs >= AGENT_KEPT_MS,
  );
  if (gone.length === 0) return [];
  const needed = new Set<string>();
  for (const node of state.nodes.values())
    if (node.declaredBy !== null && !isGoneToo(node, state)) needed.add(node.declaredBy);
  return gone.map(({ id }) => id).filter((id) => !needed.has(id));
}

/** Nobody but its own host reaches a local address, and the agent there will declare it again. */
function isGoneToo(node: NodeRecord, state: Pick<StateView, "nodes">): boolean {
  if (node.overlay !== null) return false;
  return isLocalAddress(node.addr) || (node.state === "down" && !isMostlyDown(state, node.cluster));
}

/**
 * Nodes whose overlay has ended. Applying reads no clock, so an overlay ends by a `setOverlay` of null,
 * which the leader proposes for these; every member then ends it at the same entry.
 */
export function expiredOverlays(
  state: Pick<StateView, "nodes">,
  nowMs: number,
): readonly { readonly node: NodeRef; readonly untilMs: number }[] {
  const expired: { node: NodeRef; untilMs: number }[] = [];
  for (const { cluster, addr, overlay } of state.nodes.values()) {
    // A host is given back as a whole.
    if (overlay === null || overlay.untilMs === null || overlay.untilMs > nowMs || overlay.host !== undefined)
      continue;
    expired.push({ node: { cluster, addr }, untilMs: overlay.untilMs });
  }
  return expired;
}

function isRecorded(state: Pick<StateView, "agents" | "featureLevel">, agent: SeenAgent): boolean {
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
    (!allows(state, "knownGuards") || sameEntries(record.guards ?? [], agent.guards ?? record.guards ?? []))
  );
}

function sameLabels(one: SeenAgent["labels"], other: SeenAgent["labels"]): boolean {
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

/** A node that an operator set aside may stay down as long as it likes. */
function isPurgeDue(record: NodeRecord, state: Pick<StateView, "config">, leaderNowMs: number): boolean {
  const afterMs = state.config.value.clusters[record.cluster]?.purgeUnavailableMs ?? null;
  if (afterMs === null || record.state !== "down") return false;
  const isSetAside = record.overlay !== null && record.overlay.kind !== "spare";
  return !isSetAside && leaderNowMs - record.sinceMs >= afterMs;
}

/** Then it says more about the judges, or about a network, than about the nodes: nobody is removed on that. */
function isMostlyDown(state: Pick<StateView, "nodes">, cluster: string): boolean {
  const nodes = clusterNodes(state, cluster);
  return nodes.filter((node) => node.state === "down").length * 2 > nodes.length;
}
