import { managesRoles } from "../../../common/config/cluster-types.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { CommandResult, HostDrain, NodeRecord, StateView } from "../model.js";
import { acceptsTraffic } from "../nodes/traffic.js";
import { hostOverlay, setNodeOverlay } from "../nodes/nodes.js";
import {
  clusterConfig,
  clusterNodes,
  heldStateOf,
  isActive,
  quoteList,
  pendingSwitchovers,
} from "../state.js";

/*
 * Drains a whole host for maintenance. All nodes on it are drained immediately, except primaries, which first switch
 * over to another host (modules/redis/failover/switchover/drained-primaries.ts). The overrides are tagged with the agent's ID, so
 * that undraining removes only those and keeps other overrides.
 */

type DrainState = Pick<StateView, "nodes" | "agents" | "config" | "featureLevel">;

export type DrainPlan = {
  /** Nodes that are drained immediately. */
  readonly drained: readonly NodeRecord[];
  /** Primaries that need a switchover first. */
  readonly primaries: readonly NodeRecord[];
  /** Nodes that already have another override, and keep it. */
  readonly kept: readonly NodeRecord[];
  /** Descriptions of the outages that the drain would cause. */
  readonly losses: readonly string[];
};

/** Computes the effect of draining an agent's host. `nodes` are the nodes on that host. */
export function planDrain(state: DrainState, agentId: string, nodes: readonly NodeRef[]): DrainPlan {
  const present = nodes.flatMap((node) => state.nodes.get(nodeKey(node)) ?? []);
  // The drain replaces the override of a rolling restart, which would end while the host is still drained.
  const hasOtherOverlay = ({ overlay }: NodeRecord): boolean =>
    overlay !== null && overlay.host !== agentId && overlay.restart === undefined;
  const drainingKeys = new Set([...present.map(nodeKey), ...pendingSwitchovers(state)]);
  const drained: NodeRecord[] = [];
  const primaries: NodeRecord[] = [];
  const outages = new Map<string, string[]>();
  const isUsable = (node: NodeRecord): boolean =>
    !allows(state, "weightedDrains") || acceptsTraffic(state, node);
  for (const node of present.filter((each) => !hasOtherOverlay(each))) {
    const cluster = clusterNodes(state, node.cluster);
    const others = cluster.filter((each) => !drainingKeys.has(nodeKey(each)));
    // In a cluster without replicas, each primary is an independent server.
    const isPrimary =
      node.role === "primary" && node.overlay === null && cluster.some(({ role }) => role === "replica");
    const switchesOver =
      isPrimary && managesRoles(clusterConfig(state, node.cluster)) && others.some(isPromotable);
    (switchesOver ? primaries : drained).push(node);
    const successors = others.filter((each) =>
      switchesOver ? isPromotable(each) : !isPrimary && canServe(state, each),
    );
    if (!isActive(node) || successors.some((each) => isUsable(each) || !isUsable(node))) continue;
    const problem =
      isPrimary && !switchesOver
        ? "would have no primary: no replica on another host can take over from"
        : "would have no nodes in rotation without";
    const key = `cluster "${node.cluster}" ${problem}`;
    outages.set(key, [...(outages.get(key) ?? []), node.addr]);
  }
  const losses = [...outages].map(([problem, addrs]) => `${problem} ${addrs.join(", ")}`);
  return { drained, primaries, kept: present.filter(hasOtherOverlay), losses };
}

function isPromotable(node: NodeRecord): boolean {
  return node.role === "replica" && node.overlay === null && isHealthy(node);
}

function isHealthy(node: NodeRecord): boolean {
  return heldStateOf(node) === "healthy";
}

function canServe(state: DrainState, node: NodeRecord): boolean {
  if (isActive(node)) return true;
  const isSpare =
    node.overlay?.kind === "spare" && (clusterConfig(state, node.cluster)?.minActiveNodes ?? 0) > 0;
  return isHealthy(node) && (node.overlay === null || isSpare);
}

type DrainAgentCommand = {
  readonly type: "drainAgent";
  readonly agentId: string;
  readonly nodes: readonly NodeRef[];
  readonly reason: string;
  /** Unix milliseconds. Null if the drain lasts until an operator ends it. */
  readonly untilMs: number | null;
  /** Also drain the last nodes of a cluster. */
  readonly isForced: boolean;
  readonly drainTimeoutMs?: number;
};

/** Starts a host drain. Repeating the command also drains the nodes that were added since. */
export function drainAgent(
  context: ApplyContext,
  { agentId, nodes, reason, untilMs, isForced, drainTimeoutMs }: DrainAgentCommand,
): CommandResult {
  const { state, atMs, by } = context;
  const agent = state.agents.get(agentId);
  if (agent === undefined) return refused("NOT_FOUND", `Agent "${agentId}" not found`);
  if (untilMs !== null && untilMs <= atMs)
    return refused("INVALID_ARGUMENT", `Cannot drain agent "${agentId}": the end time is in the past`);
  const { drained, primaries, losses } = planDrain(state, agentId, nodes);
  // Checked in the state machine, because other hosts may be drained concurrently.
  if (losses.length > 0 && !isForced) return refused("CONFLICT", drainRefusalText(agentId, losses));
  const waiting = Object.fromEntries(primaries.map((node) => [nodeKey(node), ""]));
  const drain: HostDrain = {
    sinceMs: agent.drain?.sinceMs ?? atMs,
    by,
    reason,
    untilMs,
    waiting,
    ...(drainTimeoutMs !== undefined && { drainTimeoutMs }),
  };
  state.agents.set(agentId, { ...agent, drain });
  for (const node of drained) setNodeOverlay(context, node, hostOverlay({ ...agent, drain }), reason);
  const all = [...drained, ...primaries].map(nodeKey).sort();
  const suffix = reason === "" ? "" : `: ${reason}`;
  context.emit({
    type: "agent.drained",
    message: `Draining the host of agent "${agentId}" (nodes: ${quoteList(all)})${suffix}`,
    data: { agent: agentId, host: agent.host, nodes: all, reason, by },
  });
  return ACCEPTED;
}

export function drainRefusalText(agentId: string, losses: readonly string[]): string {
  return `Cannot drain agent "${agentId}": ${losses.join("; ")}`;
}

type NoteHandOverCommand = {
  readonly type: "noteHandOver";
  readonly agentId: string;
  readonly node: NodeRef;
  /** What prevents the switchover from this primary. Empty if it succeeded. */
  readonly problem: string;
};

/** Records the outcome of a switchover that a host drain waits for. */
export function noteHandOver(
  context: ApplyContext,
  { agentId, node, problem }: NoteHandOverCommand,
): CommandResult {
  const { state } = context;
  const key = nodeKey(node);
  const agent = state.agents.get(agentId);
  if (agent?.drain === undefined || !Object.hasOwn(agent.drain.waiting, key))
    return refused("CONFLICT", `The drain of agent "${agentId}" is not waiting for a switchover of ${key}`);
  const { [key]: _before, ...others } = agent.drain.waiting;
  const waiting = problem === "" ? others : { ...others, [key]: problem };
  const changed = { ...agent, drain: { ...agent.drain, waiting } };
  state.agents.set(agentId, changed);
  const record = state.nodes.get(key);
  // An operator may have set another override in the meantime.
  if (problem === "" && record !== undefined && record.overlay === null)
    setNodeOverlay(context, record, hostOverlay(changed), agent.drain.reason);
  return ACCEPTED;
}

type UndrainAgentCommand = {
  readonly type: "undrainAgent";
  readonly agentId: string;
  /** Reject the command unless the drain expires at this time. Used to remove expired drains. */
  readonly ifUntilMs?: number;
};

/** Removes the overrides that the drain set. */
export function undrainAgent(
  context: ApplyContext,
  { agentId, ifUntilMs }: UndrainAgentCommand,
): CommandResult {
  const { state, by } = context;
  const agent = state.agents.get(agentId);
  if (agent?.drain === undefined) return refused("CONFLICT", `The host of agent "${agentId}" is not drained`);
  if (ifUntilMs !== undefined && agent.drain.untilMs !== ifUntilMs)
    return refused("CONFLICT", `The drain of agent "${agentId}" now has a different end time`);
  const { drain: _ended, ...rest } = agent;
  state.agents.set(agentId, rest);
  const drained = [...state.nodes.values()].filter(({ overlay }) => overlay?.host === agentId);
  for (const node of drained) setNodeOverlay(context, node, null, "");
  const nodes = drained.map(nodeKey).sort();
  context.emit({
    type: "agent.undrained",
    message: `The drain of agent "${agentId}" has ended (nodes enabled: ${quoteList(nodes)})`,
    data: { agent: agentId, host: agent.host, nodes, by },
  });
  return ACCEPTED;
}
