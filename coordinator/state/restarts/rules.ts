/** The rules of a rolling restart that the state machine enforces and the leader's plan follows. */
import { hasRoles } from "../../../common/config/cluster-types.js";
import { nodeKey } from "../../../common/model/node.js";
import { counted } from "../../../common/text/plural.js";
import { failoverInProgress } from "../failover/failover-records.js";
import { currentPrimary } from "../failover/primary.js";
import type { NodeRecord, StateView } from "../model.js";
import type { RestartNode, RestartRecord, StartRestartCommand } from "./model.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../state.js";
import type { ApplyContext } from "../context.js";

export function unfinishedRestart(
  { restarts }: Pick<StateView, "restarts">,
  cluster: string,
): RestartRecord | undefined {
  return [...restarts.values()].find((each) => each.cluster === cluster && each.endedAtMs === null);
}

/** Why another restart prevents a new one. Null if none does. */
export function restartConflict(state: Pick<StateView, "restarts">, cluster: string): string | null {
  const other = unfinishedRestart(state, cluster);
  if (other === undefined) return null;
  return `Cannot restart cluster "${cluster}": its rolling restart with command "${other.command}" is ${other.status}`;
}

export function newRestart(
  { settings, isReplicated, nodes }: StartRestartCommand,
  { index, atMs, by }: Pick<ApplyContext, "index" | "atMs" | "by">,
): RestartRecord {
  return {
    ...settings,
    id: String(index),
    by,
    startedAtMs: atMs,
    endedAtMs: null,
    status: "running",
    problem: "",
    isReplicated,
    nodes: nodes.map((node) => ({ ...node, phase: "pending", sinceMs: atMs, index, note: "" })),
  };
}

export function isBeingRestarted({ phase }: RestartNode): boolean {
  return phase === "draining" || phase === "restarting" || phase === "recovering";
}

/** The `instance` attribute of a declared node. It stays the same when a container is recreated. */
export function instanceOf({ source, attributes }: NodeRecord): string | undefined {
  const instance = attributes["instance"];
  return source === "agent" && instance !== undefined ? String(instance) : undefined;
}

/** The node that an entry stands for. Undefined if it is gone, or if another instance has taken its address. */
export function restartedNode(
  { nodes }: Pick<StateView, "nodes">,
  { cluster }: Pick<RestartRecord, "cluster">,
  { addr, instance }: Pick<RestartNode, "addr" | "instance">,
): NodeRecord | undefined {
  const node = nodes.get(nodeKey({ cluster, addr }));
  return node === undefined || (instance !== undefined && instanceOf(node) !== instance) ? undefined : node;
}

/** Why a node is left alone: an operator has taken it out of service. Null if it is restarted, as a spare is. */
export function skipReason(
  { agents }: Pick<StateView, "agents">,
  { overlay }: NodeRecord,
  agent: string,
): string | null {
  if (agents.get(agent)?.drain !== undefined) return "its host is drained";
  if (overlay === null || overlay.restart !== undefined || overlay.kind === "spare") return null;
  return `it has an override (${overlay.kind})`;
}

/** Why the cluster cannot do without the node now. Null if it can. */
export function unavailabilityRisk(
  state: StateView,
  { isReplicated }: Pick<RestartRecord, "isReplicated">,
  node: NodeRecord,
  isSpare: boolean,
): string | null {
  const { cluster, addr } = node;
  if (isReplicated && failoverInProgress(state, cluster) !== undefined) return "a failover is in progress";
  if (isReplicated && currentPrimary(state, cluster)?.node.addr === addr) return "it is the primary";
  if (!isReplicated && node.role === "primary" && hasAnyReplica(state, cluster))
    return "it is a primary, and a replica has appeared since the start; cancel the restart and start another";
  const isServing = heldStateOf(node) === "healthy" || (node.state !== "down" && isActive(node));
  if (isSpare || !isServing) return null;
  const others = otherHealthyNodes(state, node);
  if (!others.some(isActive)) return "no other healthy node is in rotation";
  return minActiveShortfall(state, cluster, others.length);
}

function hasAnyReplica(state: StateView, cluster: string): boolean {
  const config = clusterConfig(state, cluster);
  if (config === undefined || !hasRoles(config)) return false;
  return clusterNodes(state, cluster).some(({ role }) => role === "replica");
}

/** The nodes that count towards `min_active_nodes`, apart from this one. */
export function otherHealthyNodes(state: StateView, { cluster, addr }: NodeRecord): readonly NodeRecord[] {
  return clusterNodes(state, cluster).filter(
    (each) =>
      each.addr !== addr &&
      each.overlay === null &&
      each.state === "healthy" &&
      each.requestFailures === undefined &&
      each.rotation.rule !== "damping",
  );
}

export function minActiveShortfall(state: StateView, cluster: string, remaining: number): string | null {
  const minActive = clusterConfig(state, cluster)?.minActiveNodes ?? 0;
  if (remaining >= minActive) return null;
  return `${counted(remaining, "healthy node")} would remain, but min_active_nodes is ${minActive}`;
}
