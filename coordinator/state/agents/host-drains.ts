import { managesRoles } from "../../../common/config/cluster-types.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import { ACCEPTED, refused } from "../context.js";
import type { Context } from "../context.js";
import type { CommandResult, HostDrain, NodeRecord, StateView } from "../model.js";
import { hostOverlay, overlayNode } from "../nodes/nodes.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive, listed } from "../state.js";

/*
 * Before maintenance a whole host is emptied: all nodes beside its agent are taken out at once, but for primaries, which
 * first hand over to one elsewhere (coordinator/failover/drained-primaries.ts). What was taken is marked, and that alone is
 * given back: an operator's other words stay.
 */

type DrainState = Pick<StateView, "nodes" | "agents" | "config">;

export type DrainPlan = {
  /** Nothing more goes there, at once. */
  readonly taken: readonly NodeRecord[];
  /** They lead, and hand over first. */
  readonly leading: readonly NodeRecord[];
  /** Somebody had set them aside before: they stay as they are. */
  readonly kept: readonly NodeRecord[];
  /** What nobody would do any more, in words. */
  readonly losses: readonly string[];
};

/** What it means to drain the host of an agent, beside which these nodes stand. */
export function planDrain(state: DrainState, agentId: string, nodes: readonly NodeRef[]): DrainPlan {
  const present = nodes.flatMap((node) => state.nodes.get(nodeKey(node)) ?? []);
  const isKept = ({ overlay }: NodeRecord): boolean => overlay !== null && overlay.host !== agentId;
  const leavingKeys = new Set([...present.map(nodeKey), ...waitingKeys(state)]);
  const taken: NodeRecord[] = [];
  const leading: NodeRecord[] = [];
  const lost = new Map<string, string[]>();
  for (const node of present.filter((each) => !isKept(each))) {
    const cluster = clusterNodes(state, node.cluster);
    const others = cluster.filter((each) => !leavingKeys.has(nodeKey(each)));
    // Without replicas each serves for itself.
    const isLeading =
      node.role === "primary" && node.overlay === null && cluster.some(({ role }) => role === "replica");
    if (isLeading && managesRoles(clusterConfig(state, node.cluster)) && others.some(canLead)) {
      leading.push(node);
      continue;
    }
    taken.push(node);
    if (!isActive(node) || (!isLeading && others.some((each) => canServe(state, each)))) continue;
    const words = isLeading
      ? "would have no primary: no replica on another host can take over from"
      : "would have no nodes in rotation without";
    const key = `cluster "${node.cluster}" ${words}`;
    lost.set(key, [...(lost.get(key) ?? []), node.addr]);
  }
  const losses = [...lost].map(([words, addrs]) => `${words} ${addrs.join(", ")}`);
  return { taken, leading, kept: present.filter(isKept), losses };
}

function canLead(node: NodeRecord): boolean {
  return node.role === "replica" && node.overlay === null && isWell(node);
}

/** Who leads on another host that is drained, and thus leaves too. */
export function waitingKeys({ agents }: Pick<StateView, "agents">): readonly NodeKey[] {
  return [...agents.values()].flatMap(({ drain }) => Object.keys(drain?.waiting ?? {}));
}

function isWell(node: NodeRecord): boolean {
  return heldStateOf(node) === "healthy";
}

function canServe(state: DrainState, node: NodeRecord): boolean {
  if (isActive(node)) return true;
  const isSpare =
    node.overlay?.kind === "spare" && (clusterConfig(state, node.cluster)?.minActiveNodes ?? 0) > 0;
  return isWell(node) && (node.overlay === null || isSpare);
}

/** Takes the nodes on an agent's host out of rotation for maintenance. */
type DrainAgentCommand = {
  readonly type: "drainAgent";
  readonly agentId: string;
  readonly nodes: readonly NodeRef[];
  readonly reason: string;
  /** Unix milliseconds. Null: until an operator undrains the host. */
  readonly untilMs: number | null;
  /** Also drain the last nodes of a cluster. */
  readonly isForced: boolean;
};

/** Takes what stands beside an agent; again, for what has come since. */
export function drainAgent(
  context: Context,
  { agentId, nodes, reason, untilMs, isForced }: DrainAgentCommand,
): CommandResult {
  const { state, atMs, by } = context;
  const agent = state.agents.get(agentId);
  if (agent === undefined) return refused("NOT_FOUND", `Agent "${agentId}" not found`);
  if (untilMs !== null && untilMs <= atMs)
    return refused("INVALID_ARGUMENT", `Cannot drain agent "${agentId}": the end time is in the past`);
  const { taken, leading, losses } = planDrain(state, agentId, nodes);
  // Judged here, as others may drain other hosts at the same moment.
  if (losses.length > 0 && !isForced) return refused("CONFLICT", lossWords(agentId, losses));
  const waiting = Object.fromEntries(leading.map((node) => [nodeKey(node), ""]));
  const drain: HostDrain = { sinceMs: agent.drain?.sinceMs ?? atMs, by, reason, untilMs, waiting };
  state.agents.set(agentId, { ...agent, drain });
  for (const node of taken) overlayNode(context, node, hostOverlay({ ...agent, drain }), reason);
  const all = [...taken, ...leading].map(nodeKey).sort();
  const why = reason === "" ? "" : `: ${reason}`;
  context.emit({
    type: "agent.drained",
    message: `Draining the host of agent "${agentId}" (nodes: ${listed(all)})${why}`,
    data: { agent: agentId, host: agent.host, nodes: all, reason, by },
  });
  return ACCEPTED;
}

export function lossWords(agentId: string, losses: readonly string[]): string {
  return `Cannot drain agent "${agentId}": ${losses.join("; ")}`;
}

type NoteHandOverCommand = {
  readonly type: "noteHandOver";
  readonly agentId: string;
  readonly node: NodeRef;
  /** What prevents the switchover from this primary. Empty: it succeeded. */
  readonly problem: string;
};

/** A node that led has handed over, or is kept from it. */
export function noteHandOver(
  context: Context,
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
  // An operator may have said something else of it meanwhile.
  if (problem === "" && record !== undefined && record.overlay === null)
    overlayNode(context, record, hostOverlay(changed), agent.drain.reason);
  return ACCEPTED;
}

type UndrainAgentCommand = {
  readonly type: "undrainAgent";
  readonly agentId: string;
  /** Reject the command unless the drain expires at this time. Used to remove expired drains. */
  readonly ifUntilMs?: number;
};

/** Gives back what was taken. */
export function undrainAgent(context: Context, { agentId, ifUntilMs }: UndrainAgentCommand): CommandResult {
  const { state, by } = context;
  const agent = state.agents.get(agentId);
  if (agent?.drain === undefined) return refused("CONFLICT", `The host of agent "${agentId}" is not drained`);
  if (ifUntilMs !== undefined && agent.drain.untilMs !== ifUntilMs)
    return refused("CONFLICT", `The drain of agent "${agentId}" now has a different end time`);
  const { drain: _ended, ...rest } = agent;
  state.agents.set(agentId, rest);
  const taken = [...state.nodes.values()].filter(({ overlay }) => overlay?.host === agentId);
  for (const node of taken) overlayNode(context, node, null, "");
  const nodes = taken.map(nodeKey).sort();
  context.emit({
    type: "agent.undrained",
    message: `The drain of agent "${agentId}" has ended (nodes enabled: ${listed(nodes)})`,
    data: { agent: agentId, host: agent.host, nodes, by },
  });
  return ACCEPTED;
}
