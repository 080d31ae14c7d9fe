/**
 * Decides which nodes get traffic: overrides and roles come first, then the ranking. Neither changes a node's state.
 * Pure and deterministic: the time is the timestamp of the entry being applied.
 */
import { hasRoleCheck, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Overlay, Placement, Rotation } from "../../../common/model/node.js";
import { acceptsTraffic, mayServeReads } from "./traffic.js";
import { allows } from "../features.js";
import type { NodeRecord, StateView } from "../model.js";
import { asRouted, currentPrimary, primaryRecord } from "../failover/primary.js";
import { legacyRotation } from "../migrations/legacy-rotation.js";
import { placeOfUnknown } from "./place-of-unknown.js";
import { chooseRotation } from "./ranking.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";

export type RotationState = Pick<StateView, "nodes" | "config" | "panics" | "failovers" | "featureLevel">;

/** The rotation of a new node, or of one stored before rotations existed. */
export function firstRotation(node: Pick<NodeRecord, "state" | "heldState">, atMs: number): Rotation {
  const held = heldStateOf(node);
  const rule = held === "unknown" ? "new" : "state";
  return { place: held === "healthy" ? "in" : "out", rule, sinceMs: atMs };
}

/** The clusters whose rotation must change because flap damping or the wait for new nodes has expired. */
export function clustersToRotate(state: RotationState, atMs: number): readonly string[] {
  const waiting = new Set<string>();
  const due = new Set<string>();
  for (const { cluster, rotation, leavesAtMs = Infinity } of state.nodes.values()) {
    if (rotation.rule === "pace" || rotation.rule === "damping") waiting.add(cluster);
    if (leavesAtMs <= atMs) due.add(cluster);
  }
  for (const cluster of waiting) if (rotationChanges(state, cluster, atMs).length > 0) due.add(cluster);
  return [...due].sort();
}

/** The nodes whose rotation must change, with the new value. `place` is in, draining or out; `rule` is the cause. */
export function rotationChanges(state: RotationState, name: string, atMs: number): readonly NodeRecord[] {
  const cluster = clusterConfig(state, name);
  if (cluster === undefined) return [];
  const nodes = clusterNodes(state, name);
  const primary =
    plansFailover(cluster.failover) && allows(state, "bootstrap") ? primaryOf(state, name) : undefined;
  const inputs = { state, cluster, primary, hasReplicas: nodes.some(({ role }) => role === "replica") };
  const fixed = nodes.map((node) => fixedPlaceOf(node, inputs));
  const open = nodes.filter((_, at) => fixed[at] === null);
  const counted = protectedNodes(nodes, cluster);
  const ranking = { policy: cluster.policy, size: counted.length, isInPanic: state.panics.has(name), atMs };
  const chosen = allows(state, "rankedRotation")
    ? chooseRotation(
        open.filter((node) => mayTakeTraffic(state, node)),
        ranking,
      )
    : legacyRotation(open, { ...ranking, state, counted, cluster: name, primary });
  const changed: NodeRecord[] = [];
  for (const [at, node] of nodes.entries()) {
    const wanted = fixed[at] ?? chosen.get(node) ?? placeOfState(node);
    const { place, rule }: Placement =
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
  readonly state: RotationState;
  readonly cluster: ClusterConfig;
  /** The committed primary. Null if there is none yet, and undefined with `failover: manual` or `off`. */
  readonly primary: NodeRecord | null | undefined;
  readonly hasReplicas: boolean;
};

export function placeOfOverlay({ kind }: Overlay): Placement {
  return { place: kind === "drain" ? "draining" : "out", rule: "overlay" };
}

/** The place that an override, a role or a conclusive failure dictates. Null if there is none. */
function fixedPlaceOf(node: NodeRecord, inputs: RotationInputs): Placement | null {
  const { state } = inputs;
  if (node.isStopped === true) return placeOfStopped(node);
  const { overlay } = asRouted(state, node);
  if (overlay !== null) return placeOfOverlay(overlay);
  if (node.standby !== "" || isRivalPrimary(node, inputs)) return { place: "out", rule: "standby" };
  const failed = heldStateOf(node) === "healthy" ? null : placeOfUnhealthy(node, inputs);
  return failed !== null && node.state === "unknown" ? placeOfUnknown(node) : failed;
}

/** The ranking must not count on a node that takes no traffic. Such a node is placed by its state alone. */
function mayTakeTraffic(state: RotationState, node: NodeRecord): boolean {
  return !lacksData(state, node) && acceptsTraffic(state, node);
}

function placeOfState(node: NodeRecord): Placement {
  return { place: heldStateOf(node) === "healthy" ? "in" : "out", rule: "state" };
}

/** A wrong response is worse than none, so no safeguard keeps a replica without the data in rotation. */
function lacksData(state: RotationState, node: NodeRecord): boolean {
  if (node.role !== "replica" || mayServeReads(state, node)) return false;
  return currentPrimary(state, node.cluster)?.node !== node;
}

/** Another program may have a stopped container's address, so no safeguard or drain keeps traffic on it. */
function placeOfStopped({ overlay, rotation }: NodeRecord): Placement {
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

function placeOfUnhealthy(
  node: NodeRecord,
  { cluster, primary, hasReplicas }: RotationInputs,
): Placement | null {
  const { rule } = node.rotation;
  const held = heldStateOf(node);
  if (rule === "new" || held === "unknown") return { place: "out", rule: "new" };
  const isConclusive = node.state === "unknown" ? rule === "certain" : node.isConclusive;
  if (held === "down" && (isConclusive || node.symptom === "foreign"))
    return { place: "out", rule: "certain" };
  if (node.symptom === "silent" && node.addr === primary?.addr) return { place: "in", rule: "state" };
  if ((hasReplicas && isPrimary(node)) || isDownWithoutRole(node, cluster))
    return { place: "out", rule: "state" };
  return null;
}

function isPrimary({ role }: NodeRecord): boolean {
  return role === "primary";
}
