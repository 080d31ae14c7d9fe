/** Commands that add, remove and declare nodes, and set their overrides (`overlay` in the state). */
import { canonicalAddress } from "../../../common/model/address.js";
import { secretValuesField } from "../../../common/config/secrets/variables.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { NodeConfig } from "../../../common/config/schema/node.js";
import { messageOf } from "../../../common/errors.js";
import { isSameAttributes, nodeKey } from "../../../common/model/node.js";
import type { NodeAttributes, NodeRef, Overlay } from "../../../common/model/node.js";
import { isSameTags, tagsField } from "../../../common/model/tags.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { primaryRecord } from "../failover/primary.js";
import type { AgentRecord, CommandResult, NodeRecord } from "../model.js";
import { firstRotation } from "./rotation.js";
import { allAddrs, clusterConfig, declaredNodes, quoteList, stableJson } from "../state.js";
import type { State } from "../state.js";
import { retireNode } from "./replaced-nodes.js";
import { endEjection } from "./request-failures.js";

export type NewNode = Pick<NodeRecord, "addr" | "attributes" | "source" | "declaredBy" | "overlay"> &
  Pick<NodeRecord, "secretValues" | "isStopped"> & {
    readonly cluster: ClusterConfig;
    readonly tags?: readonly string[] | undefined;
  };

/** Adds a node to the state. Its new epoch distinguishes it from any earlier node with the same address. */
export function createNode(context: ApplyContext, spec: NewNode): void {
  const isUnchecked = passesWithoutChecks(spec.cluster);
  const state = isUnchecked ? "healthy" : "unknown";
  context.addNode({
    cluster: spec.cluster.name,
    addr: spec.addr,
    attributes: spec.attributes,
    ...tagsField(spec.tags),
    ...secretValuesField(spec.secretValues),
    source: spec.source,
    declaredBy: spec.declaredBy,
    ...(spec.isStopped && { isStopped: true }),
    epoch: context.index,
    state,
    heldState: state,
    cause: isUnchecked ? UNCHECKED_CAUSE : "not checked yet",
    isConclusive: false,
    sinceMs: context.atMs,
    cutIndex: 0,
    overlay: spec.overlay,
    rotation: firstRotation({ state, heldState: state }, context.atMs),
    role: null,
    standby: "",
    zone: "",
    damping: { penalty: 0, atMs: context.atMs },
  });
}

export const UNCHECKED_CAUSE = "the cluster has no health checks, and pass_without_checks is set";

export function passesWithoutChecks(cluster: ClusterConfig): boolean {
  return cluster.checks.length === 0 && cluster.passWithoutChecks;
}

export function configuredOverlay(node: NodeConfig): Overlay | null {
  if (node.isDisabled) return { kind: "disabled", reason: "disabled in the configuration", untilMs: null };
  if (node.isSpare) return { kind: "spare", reason: "spare in the configuration", untilMs: null };
  return null;
}

/** Like the configuration parser, turns the attributes `disabled` and `spare` into an initial override. */
export function splitAttributes(
  input: NodeAttributes,
  where: string,
): Pick<NewNode, "attributes" | "overlay"> {
  const { disabled, spare, ...attributes } = input;
  const kind = disabled === true ? "disabled" : spare === true ? "spare" : null;
  return { attributes, overlay: kind === null ? null : { kind, reason: `${kind} ${where}`, untilMs: null } };
}

type AddNodeCommand = {
  readonly type: "addNode";
  readonly node: NodeRef;
  readonly attributes: NodeAttributes;
  readonly tags?: readonly string[];
  /** Succeed if the node already exists with the same attributes and tags. */
  readonly isIdempotent: boolean;
};

export function addNode(context: ApplyContext, command: AddNodeCommand): CommandResult {
  const { state } = context;
  const { node, tags } = command;
  const { addr } = node;
  const { attributes, overlay } = splitAttributes(command.attributes, "when it was added");
  const cluster = clusterConfig(state, node.cluster);
  if (cluster === undefined) return unknownCluster(state, `add node "${node.addr}"`, node.cluster);
  const problem = addressProblem(node.addr);
  if (problem !== null) return refused("INVALID_ARGUMENT", problem);
  const existing = state.nodes.get(nodeKey(node));
  if (existing?.leavesAtMs !== undefined) {
    const kept = {
      ...existing,
      source: "api",
      declaredBy: null,
      overlay: overlay ?? existing.overlay,
    } as const;
    changeAttributes(context, kept, attributes, tags);
    return ACCEPTED;
  }
  if (existing !== undefined) {
    const isSame = isSameAttributes(existing.attributes, attributes) && isSameTags(existing.tags, tags);
    if (command.isIdempotent && isSame) return ACCEPTED;
    const message = `Cannot add node "${node.addr}": it already exists in cluster "${node.cluster}" (source: ${sourceText(existing)})`;
    return refused("CONFLICT", message);
  }
  createNode(context, { cluster, addr, attributes, tags, source: "api", declaredBy: null, overlay });
  return ACCEPTED;
}

type RemoveNodeCommand = { readonly type: "removeNode"; readonly node: NodeRef; readonly reason: string };

export function removeNode(context: ApplyContext, { node }: RemoveNodeCommand): CommandResult {
  if (!context.state.nodes.has(nodeKey(node))) return unknownNode(context.state, "remove", node);
  context.removeNode(node);
  return ACCEPTED;
}

type NodeToDeclare = NodeRef & Pick<NodeRecord, "attributes" | "tags" | "secretValues" | "isStopped">;

/** The complete list of an agent's nodes. Nodes that it declared earlier and omits now are removed. */
type DeclareNodesCommand = {
  readonly type: "declareNodes";
  readonly agentId: string;
  readonly nodes: readonly NodeToDeclare[];
};

/** Nodes of unconfigured clusters are skipped with an event, so that they do not block the agent's other nodes. */
export function declareNodes(context: ApplyContext, command: DeclareNodesCommand): CommandResult {
  const { state } = context;
  const { agentId } = command;
  for (const { addr } of command.nodes) {
    const problem = addressProblem(addr);
    if (problem !== null) return refused("INVALID_ARGUMENT", `Agent "${agentId}": ${problem}`);
  }
  const declared = new Set(command.nodes.map(nodeKey));
  for (const node of declaredNodes(state, agentId))
    if (node.source === "agent" && !declared.has(nodeKey(node))) retireNode(context, node);
  for (const node of command.nodes) declareNode(context, agentId, node);
  return ACCEPTED;
}

function declareNode(context: ApplyContext, agentId: string, node: NodeToDeclare): void {
  const { addr, tags, isStopped } = node;
  const secrets = secretValuesField(node.secretValues);
  const origin = { ...secrets, declaredBy: agentId, ...(isStopped && { isStopped }) };
  const { attributes, overlay: own } = splitAttributes(node.attributes, `as declared by agent "${agentId}"`);
  const agent = context.state.agents.get(agentId);
  const overlay = own ?? (agent === undefined ? null : hostOverlay(agent));
  const cluster = clusterConfig(context.state, node.cluster);
  if (cluster === undefined) {
    context.emit({
      type: "nodes",
      cluster: node.cluster,
      addr,
      message: `Agent "${agentId}" declares node "${addr}" in cluster "${node.cluster}", which is not configured`,
      data: { agent: agentId },
    });
    return;
  }
  const existing = context.state.nodes.get(nodeKey(node));
  if (existing === undefined) {
    createNode(context, { cluster, addr, attributes, tags, source: "agent", ...origin, overlay });
    return;
  }
  if (!isDeclarable(existing)) return;
  const { secretValues: _former, isStopped: wasStopped, ...kept } = existing;
  changeAttributes(context, { ...kept, ...origin, source: "agent" }, attributes, tags);
  // A container that has the address of a stopped one on another host follows the drain of its own host.
  const hasMoved = wasStopped === true && isStopped !== true && existing.declaredBy !== agentId;
  if (hasMoved && (existing.overlay === null || existing.overlay.host !== undefined))
    setNodeOverlay(
      context,
      context.state.nodes.get(nodeKey(node)) as NodeRecord,
      overlay,
      `now declared by agent "${agentId}"`,
    );
}

/** An agent can take over another agent's node, but not one that the file or the API still lists. */
export function isDeclarable(node: NodeRecord | undefined): boolean {
  return node === undefined || node.source === "agent" || node.leavesAtMs !== undefined;
}

/**
 * Replaces a node's record, and notes whether its attributes changed. Its state and epoch are kept. New tags cause no
 * event, because a trigger on it may reload a load balancer.
 */
export function changeAttributes(
  context: ApplyContext,
  { tags: _former, leavesAtMs: _retired, ...node }: NodeRecord,
  attributes: NodeAttributes,
  tags: readonly string[] | undefined,
): void {
  if (!isSameAttributes(node.attributes, attributes)) context.touch(node.cluster).changed.push(node.addr);
  context.replaceNode({ ...node, attributes, ...tagsField(tags) });
}

type SetOverlayCommand = {
  readonly type: "setOverlay";
  readonly node: NodeRef;
  readonly overlay: Overlay | null;
  /** Reject the command unless the node's overlay expires at this time. Used to remove expired overlays. */
  readonly ifUntilMs?: number;
  /** Also clear the penalty of flap damping, and put an ejected node on trial. */
  readonly endsPenalties?: true;
};

export function setOverlay(context: ApplyContext, command: SetOverlayCommand): CommandResult {
  const { node, overlay, ifUntilMs } = command;
  const existing = context.state.nodes.get(nodeKey(node));
  if (existing === undefined) return unknownNode(context.state, "change", node);
  if (ifUntilMs !== undefined && existing.overlay?.untilMs !== ifUntilMs) {
    return refused("CONFLICT", `The override of node "${node.addr}" was changed or removed in the meantime`);
  }
  if (overlay !== null && overlay.untilMs !== null && overlay.untilMs <= context.atMs) {
    const message = `Cannot set ${overlay.kind} on node "${node.addr}": the end time is in the past`;
    return refused("INVALID_ARGUMENT", message);
  }
  const record = command.endsPenalties
    ? { ...existing, damping: { penalty: 0, atMs: context.atMs } }
    : existing;
  if (record !== existing) context.replaceNode(record);
  setNodeOverlay(context, record, overlay, overlay?.reason ?? "");
  if (command.endsPenalties) endEjection(context, record);
  return ACCEPTED;
}

/** The override for the nodes of a drained host, including those added later. Null if the host is not drained. */
export function hostOverlay({ id, host, drain }: Pick<AgentRecord, "id" | "host" | "drain">): Overlay | null {
  if (drain === undefined) return null;
  const { reason, untilMs } = drain;
  return { kind: "drain", reason: `host ${host}${reason === "" ? "" : `: ${reason}`}`, untilMs, host: id };
}

/** Sets or removes a node's override, and emits an event if it changed. */
export function setNodeOverlay(
  context: ApplyContext,
  node: NodeRecord,
  overlay: Overlay | null,
  reason: string,
): void {
  if (stableJson(node.overlay) === stableJson(overlay)) return;
  context.replaceNode({ ...node, overlay });
  const primary = primaryRecord(context.state, node.cluster);
  // A failover has ignored the earlier override, not this one.
  if (primary?.to === node.addr && primary.ignoresOverride === true) {
    // Back in service, it has no reason to hand over but its priority.
    const { ignoresOverride: _ignoresOverride, isInterim, ...record } = primary;
    context.state.failovers.set(record.id, {
      ...record,
      ...((overlay !== null || record.hasPriorityZero) && isInterim && { isInterim }),
    });
  }
  const change = overlay === null ? `override removed (was ${node.overlay?.kind ?? ""})` : overlay.kind;
  context.emit({
    type: "overlay",
    cluster: node.cluster,
    addr: node.addr,
    message: reason === "" ? change : `${change}: ${reason}`,
    data: { overlay, before: node.overlay, by: context.by },
  });
}

function addressProblem(addr: string): string | null {
  try {
    const canonical = canonicalAddress(addr);
    return canonical === addr ? null : `Address "${addr}" must be written as "${canonical}"`;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

function sourceText(node: NodeRecord): string {
  if (node.source === "agent") return `agent "${node.declaredBy ?? ""}"`;
  return node.source === "file" ? "configuration" : "API";
}

function unknownCluster(state: State, action: string, cluster: string): CommandResult {
  const known = quoteList(Object.keys(state.config.value.clusters).sort());
  return refused("NOT_FOUND", `Cannot ${action}: cluster "${cluster}" not found; known clusters: ${known}`);
}

function unknownNode(state: State, action: string, node: NodeRef): CommandResult {
  if (clusterConfig(state, node.cluster) === undefined) {
    return unknownCluster(state, `${action} node "${node.addr}"`, node.cluster);
  }
  const known = quoteList(allAddrs(state, node.cluster));
  const message = `Cannot ${action} node "${node.addr}": not found in cluster "${node.cluster}"; known nodes: ${known}`;
  return refused("NOT_FOUND", message);
}
