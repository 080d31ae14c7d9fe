/**
 * Which nodes get traffic. A node's state says what is true, its rotation what is done about it: everything that
 * protects a cluster from its judges, and every operator's word, acts here and leaves the state alone.
 * Pure, and alike on every member: time is the stamp of the entry that is applied.
 */
import type { ClusterConfig } from "../../../common/config/model.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Overlay, Rotation } from "../../../common/model/node.js";
import { isDamped } from "./damping.js";
import { allows } from "../features.js";
import type { NodeRecord, StateView } from "../model.js";
import { primaryRecord } from "../failover/primary.js";
import { RemovalBudget } from "./removal-budget.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";

type Place = Pick<Rotation, "place" | "rule">;
type RotationState = Pick<StateView, "nodes" | "config" | "panics" | "failovers" | "featureLevel">;

/** Of a node that has just entered the state, or that nobody protected before. */
export function firstRotation(node: Pick<NodeRecord, "state" | "heldState">, atMs: number): Rotation {
  const held = heldStateOf(node);
  const rule = held === "unknown" ? "new" : "state";
  return { place: held === "healthy" ? "in" : "out", rule, sinceMs: atMs };
}

/** Clusters in which time alone has changed what should be in rotation: a budget has room again, a damping is over. */
export function clustersToRotate(state: RotationState, atMs: number): readonly string[] {
  const waiting = new Set<string>();
  for (const { cluster, rotation } of state.nodes.values()) {
    if (rotation.rule === "pace" || rotation.rule === "damping") waiting.add(cluster);
  }
  return [...waiting].filter((cluster) => dueRotations(state, cluster, atMs).length > 0).sort();
}

/** The nodes of a cluster whose rotation has to change by now, with the new one. Empty: all is as it should be. */
export function dueRotations(state: RotationState, name: string, atMs: number): readonly NodeRecord[] {
  const cluster = clusterConfig(state, name);
  if (cluster === undefined) return [];
  const nodes = clusterNodes(state, name);
  let budget: RemovalBudget | null = null;
  const around: Around = {
    cluster,
    isInPanic: state.panics.has(name),
    leader: cluster.failover === "auto" && allows(state, "formation") ? leaderOf(state, name) : undefined,
    undamped: cluster.failover === "auto" && allows(state, "undampedPrimary") ? leaderOf(state, name) : null,
    hasReplicas: nodes.some(({ role }) => role === "replica"),
    takeBudget: (node) => {
      budget ??= new RemovalBudget(state, protectedNodes(nodes), cluster.policy.removalBudget, atMs);
      return budget.take(node);
    },
    atMs,
  };
  // What is dead before what is impaired: the budget may not suffice for both.
  const inOrder = [...nodes.filter(isBad).sort(worstFirst), ...nodes.filter((node) => !isBad(node))];
  const due: NodeRecord[] = [];
  for (const node of inOrder) {
    const { place, rule } = placeOf(node, around);
    const { rotation } = node;
    if (place === rotation.place && rule === rotation.rule) continue;
    const sinceMs = place === rotation.place ? rotation.sinceMs : atMs;
    due.push({ ...node, rotation: { place, rule, sinceMs } });
  }
  return due;
}

/**
 * Nodes that compete for the same traffic, and that nobody has set aside: what budget and panic count.
 * The primary of a replicated cluster stands alone: to go on sending it traffic helps nobody when it is down.
 */
export function protectedNodes(nodes: readonly NodeRecord[]): readonly NodeRecord[] {
  const hasReplicas = nodes.some(({ role }) => role === "replica");
  return nodes.filter(
    (node) => node.overlay === null && node.standby === "" && !(hasReplicas && isPrimary(node)),
  );
}

/** Whether a protection keeps a node from the place that its state asks for. */
export function isHeld({ rule }: Rotation): boolean {
  return rule === "budget" || rule === "pace" || rule === "panic" || rule === "damping";
}

type Around = {
  readonly cluster: ClusterConfig;
  readonly isInPanic: boolean;
  /** The node that was chosen to be the primary, null: nobody yet; undefined: here nobody is chosen. */
  readonly leader: NodeRecord | null | undefined;
  /** The committed primary. No other node can take its traffic, so damping it would only prolong an outage. */
  readonly undamped: NodeRecord | null;
  readonly hasReplicas: boolean;
  /** Null: it may leave. */
  readonly takeBudget: (node: NodeRecord) => "budget" | "pace" | null;
  readonly atMs: number;
};

export function placeOfOverlay({ kind }: Overlay): Place {
  return { place: kind === "drain" ? "draining" : "out", rule: "overlay" };
}

function placeOf(node: NodeRecord, around: Around): Place {
  if (node.overlay !== null) return placeOfOverlay(node.overlay);
  if (node.standby !== "" || isSecond(node, around)) return { place: "out", rule: "standby" };
  if (node.state === "unknown") return heldPlace(node);
  return node.state === "healthy" ? placeOfHealthy(node, around) : placeOfBad(node, around);
}

/**
 * A primary beside the one that was chosen: what is written there gets lost. While nobody is chosen, or the chosen one is
 * away, nothing is taken from those that serve.
 */
function isSecond(node: NodeRecord, { leader }: Around): boolean {
  if (leader === undefined || !isPrimary(node) || node.addr === leader?.addr) return false;
  const isLed = leader !== null && isPrimary(leader) && heldStateOf(leader) !== "down";
  return isLed || node.rotation.place !== "in";
}

function leaderOf(state: RotationState, cluster: string): NodeRecord | null {
  const addr = primaryRecord(state, cluster)?.to;
  return addr === undefined ? null : (state.nodes.get(nodeKey({ cluster, addr })) ?? null);
}

/** Not knowing moves no traffic in either direction. */
function heldPlace({ rotation, heldState }: NodeRecord): Place {
  if (rotation.rule !== "overlay" && rotation.rule !== "standby") return rotation;
  if (heldState === "unknown") return { place: "out", rule: "new" };
  return { place: heldState === "healthy" ? "in" : "out", rule: "state" };
}

function placeOfHealthy(node: NodeRecord, { cluster, isInPanic, undamped, atMs }: Around): Place {
  if (node.addr === undamped?.addr) return { place: "in", rule: "state" };
  const { place, rule } = node.rotation;
  const isReturn = place === "out" && (rule === "state" || rule === "certain" || rule === "damping");
  const isHeld = isReturn && cluster.policy.isDampingEnabled && !isInPanic && isDamped(node.damping, atMs);
  return isHeld ? { place: "out", rule: "damping" } : { place: "in", rule: "state" };
}

function placeOfBad(node: NodeRecord, { isInPanic, hasReplicas, takeBudget }: Around): Place {
  const { place, rule } = node.rotation;
  if (rule === "new") return { place: "out", rule: "new" };
  if (node.state === "down" && node.isConclusive) return { place: "out", rule: "certain" };
  if (hasReplicas && isPrimary(node)) return { place: "out", rule: "state" };
  // To judge most of a cluster bad says more about the judges.
  if (isInPanic) return { place: "in", rule: "panic" };
  // After an operator's word it is where its state puts it: what the budget is for is traffic that is there.
  if (place === "out" || rule === "overlay") return { place: "out", rule: "state" };
  const refusal = takeBudget(node);
  return refusal === null ? { place: "out", rule: "state" } : { place: "in", rule: refusal };
}

function isPrimary({ role }: NodeRecord): boolean {
  return role === "primary";
}

function isBad({ state }: NodeRecord): boolean {
  return state === "down" || state === "degraded";
}

function worstFirst(a: NodeRecord, b: NodeRecord): number {
  const rank = ({ state }: NodeRecord): number => (state === "down" ? 0 : 1);
  return rank(a) - rank(b) || (a.addr < b.addr ? -1 : 1);
}
