/**
 * Decides which nodes get traffic. Safeguards and overrides change a node's rotation, never its health state.
 * Pure and deterministic: the time is the timestamp of the entry being applied.
 */
import { hasRoleCheck, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Overlay, Rotation } from "../../../common/model/node.js";
import { compareText } from "../../../common/text/compare-text.js";
import { isDamped } from "./damping.js";
import { allows } from "../features.js";
import type { NodeRecord, StateView } from "../model.js";
import { currentPrimary, primaryRecord, soleClaimant } from "../failover/primary.js";
import { mayServeReads } from "./readers.js";
import { RemovalBudget } from "./removal-budget.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";

type Place = Pick<Rotation, "place" | "rule">;
type RotationState = Pick<StateView, "nodes" | "config" | "panics" | "failovers" | "featureLevel">;

/** The rotation of a new node, or of one stored before rotations existed. */
export function firstRotation(node: Pick<NodeRecord, "state" | "heldState">, atMs: number): Rotation {
  const held = heldStateOf(node);
  const rule = held === "unknown" ? "new" : "state";
  return { place: held === "healthy" ? "in" : "out", rule, sinceMs: atMs };
}

/** The clusters whose rotation must change because a rate limit or flap damping has expired. */
export function clustersToRotate(state: RotationState, atMs: number): readonly string[] {
  const waiting = new Set<string>();
  for (const { cluster, rotation } of state.nodes.values()) {
    if (rotation.rule === "pace" || rotation.rule === "damping") waiting.add(cluster);
  }
  return [...waiting].filter((cluster) => rotationChanges(state, cluster, atMs).length > 0).sort();
}

/** The nodes whose rotation must change, with the new value. `place` is in, draining or out; `rule` is the cause. */
export function rotationChanges(state: RotationState, name: string, atMs: number): readonly NodeRecord[] {
  const cluster = clusterConfig(state, name);
  if (cluster === undefined) return [];
  const nodes = clusterNodes(state, name);
  let budget: RemovalBudget | null = null;
  const inputs: RotationInputs = {
    cluster,
    isInPanic: state.panics.has(name),
    primary:
      plansFailover(cluster.failover) && allows(state, "bootstrap") ? primaryOf(state, name) : undefined,
    undamped:
      plansFailover(cluster.failover) && allows(state, "undampedPrimary")
        ? primaryOf(state, name)
        : (soleClaimant(state, name) ?? null),
    hasReplicas: nodes.some(({ role }) => role === "replica"),
    takeBudget: (node) => {
      budget ??= new RemovalBudget(state, protectedNodes(nodes, cluster), cluster.policy.removalBudget, atMs);
      return budget.take(node);
    },
    atMs,
  };
  // Down nodes go before degraded ones, because the removal budget may not cover both.
  const inOrder = [...nodes.filter(isFailing).sort(worstFirst), ...nodes.filter((node) => !isFailing(node))];
  const changed: NodeRecord[] = [];
  for (const node of inOrder) {
    const wanted = placeOf(node, inputs);
    const { place, rule }: Place =
      wanted.place === "in" && lacksData(state, node) ? { place: "out", rule: "data" } : wanted;
    const { rotation } = node;
    if (place === rotation.place && rule === rotation.rule) continue;
    const sinceMs = place === rotation.place ? rotation.sinceMs : atMs;
    changed.push({ ...node, rotation: { place, rule, sinceMs } });
  }
  return changed;
}

/**
 * The nodes that count for the removal budget and panic mode: those with no override and not on standby. The primary of
 * a replicated cluster is excluded, because keeping a failed primary in rotation never helps.
 */
export function protectedNodes(
  nodes: readonly NodeRecord[],
  cluster: ClusterConfig | undefined,
): readonly NodeRecord[] {
  const hasReplicas = nodes.some(({ role }) => role === "replica");
  return nodes.filter(
    (node) =>
      node.overlay === null &&
      node.standby === "" &&
      !(hasReplicas && isPrimary(node)) &&
      !isDownWithoutRole(node, cluster),
  );
}

/** Such a node has reported that it is neither a primary nor a replica, so its failure is not the observers' fault. */
function isDownWithoutRole(node: NodeRecord, cluster: ClusterConfig | undefined): boolean {
  return node.role === null && heldStateOf(node) === "down" && hasRoleCheck(cluster);
}

/** Whether a safeguard keeps the node in or out of rotation, against its state. */
export function isHeld({ rule }: Rotation): boolean {
  return rule === "budget" || rule === "pace" || rule === "panic" || rule === "damping";
}

type RotationInputs = {
  readonly cluster: ClusterConfig;
  readonly isInPanic: boolean;
  /** The committed primary. Null if there is none yet, and undefined with `failover: manual` or `off`. */
  readonly primary: NodeRecord | null | undefined;
  /** The committed or checked primary. No other node can take its traffic, so damping it would only prolong an outage. */
  readonly undamped: NodeRecord | null;
  readonly hasReplicas: boolean;
  /** Consumes one removal from the budget and returns null, or returns the limit that forbids it. */
  readonly takeBudget: (node: NodeRecord) => "budget" | "pace" | null;
  readonly atMs: number;
};

export function placeOfOverlay({ kind }: Overlay): Place {
  return { place: kind === "drain" ? "draining" : "out", rule: "overlay" };
}

function placeOf(node: NodeRecord, inputs: RotationInputs): Place {
  if (node.isStopped === true) return placeOfStopped(node);
  if (node.overlay !== null) return placeOfOverlay(node.overlay);
  if (node.standby !== "" || isRivalPrimary(node, inputs)) return { place: "out", rule: "standby" };
  if (node.state === "unknown") return placeOfUnknown(node);
  return node.state === "healthy" ? placeOfHealthy(node, inputs) : placeOfUnhealthy(node, inputs);
}

/** A wrong response is worse than none, so no safeguard keeps a replica without the data in rotation. */
function lacksData(state: RotationState, node: NodeRecord): boolean {
  if (node.role !== "replica" || mayServeReads(state, node)) return false;
  return currentPrimary(state, node.cluster)?.node !== node;
}

/** Another program may have a stopped container's address, so no safeguard or drain keeps traffic on it. */
function placeOfStopped({ overlay, rotation }: NodeRecord): Place {
  if (overlay !== null) return { place: "out", rule: "overlay" };
  return { place: "out", rule: rotation.rule === "new" ? "new" : "certain" };
}

/**
 * Whether the node claims to be a primary but is not the committed one, so writes to it would be lost. A node that is
 * already in rotation stays there while there is no working committed primary.
 */
function isRivalPrimary(node: NodeRecord, { cluster, primary }: RotationInputs): boolean {
  if (primary === undefined || !isPrimary(node) || node.addr === primary?.addr) return false;
  const hasWorkingPrimary = primary !== null && isPrimary(primary) && heldStateOf(primary) !== "down";
  // The observed tool may have promoted the node.
  return hasWorkingPrimary || (cluster.failover === "auto" && node.rotation.place !== "in");
}

function primaryOf(state: RotationState, cluster: string): NodeRecord | null {
  const addr = primaryRecord(state, cluster)?.to;
  return addr === undefined ? null : (state.nodes.get(nodeKey({ cluster, addr })) ?? null);
}

/** An unknown node keeps its rotation. After an override, standby or lack of data ends, its last known state decides. */
function placeOfUnknown({ rotation, heldState }: NodeRecord): Place {
  if (!["overlay", "standby", "data"].includes(rotation.rule)) return rotation;
  if (heldState === "unknown") return { place: "out", rule: "new" };
  return { place: heldState === "healthy" ? "in" : "out", rule: "state" };
}

function placeOfHealthy(node: NodeRecord, { cluster, isInPanic, undamped, atMs }: RotationInputs): Place {
  if (node.addr === undamped?.addr) return { place: "in", rule: "state" };
  const { place, rule } = node.rotation;
  const isReturn = place === "out" && (rule === "state" || rule === "certain" || rule === "damping");
  const isSuppressed =
    isReturn && cluster.policy.isDampingEnabled && !isInPanic && isDamped(node.damping, atMs);
  return isSuppressed ? { place: "out", rule: "damping" } : { place: "in", rule: "state" };
}

function placeOfUnhealthy(node: NodeRecord, inputs: RotationInputs): Place {
  const { cluster, isInPanic, hasReplicas, takeBudget } = inputs;
  const { place, rule } = node.rotation;
  if (rule === "new") return { place: "out", rule: "new" };
  if (node.state === "down" && (node.isConclusive || node.symptom === "foreign"))
    return { place: "out", rule: "certain" };
  if (node.symptom === "silent" && node.addr === inputs.primary?.addr) return { place: "in", rule: "state" };
  if ((hasReplicas && isPrimary(node)) || isDownWithoutRole(node, cluster))
    return { place: "out", rule: "state" };
  // When most of a cluster seems down, the observers are more likely at fault.
  if (isInPanic) return { place: "in", rule: "panic" };
  // The budget protects only nodes that have traffic. A node whose override just ended has none.
  if (place === "out" || rule === "overlay") return { place: "out", rule: "state" };
  const refusal = takeBudget(node);
  return refusal === null ? { place: "out", rule: "state" } : { place: "in", rule: refusal };
}

function isPrimary({ role }: NodeRecord): boolean {
  return role === "primary";
}

function isFailing({ state }: NodeRecord): boolean {
  return state === "down" || state === "degraded";
}

function worstFirst(a: NodeRecord, b: NodeRecord): number {
  const rank = ({ state }: NodeRecord): number => (state === "down" ? 0 : 1);
  return rank(a) - rank(b) || compareText(a.addr, b.addr);
}
