import { compareText } from "../../common/text/compare-text.js";
import { counted } from "../../common/text/plural.js";
import { describeDifference } from "./config/config-history.js";
import type { ClusterChange, ApplyContext } from "./context.js";
import { updateIncidents } from "./triggers/incidents.js";
import { soleClaimant } from "./failover/primary.js";
import { allows } from "./features.js";
import { setNodeOverlay } from "./nodes/nodes.js";
import { rotationChanges, protectedNodes } from "./nodes/rotation.js";
import { failsRequests } from "./nodes/request-failures.js";
import { activeAddrs, clusterConfig, clusterNodes, heldStateOf, sparesMissing } from "./state.js";
import { createRuns } from "./triggers/create-runs.js";
import type { Firing } from "./triggers/create-runs.js";
import { removeReplacedNodes } from "./nodes/replaced-nodes.js";

/** Runs after every command and derives its effects on spares, panic mode, rotation, events, triggers and incidents. */
export function applyDerivedChanges(context: ApplyContext, newClusters: ReadonlySet<string>): void {
  const firings: Firing[] = [];
  for (const [cluster, change] of context.changes()) {
    removeReplacedNodes(context, cluster);
    activateSparePrimary(context, cluster);
    activateSpares(context, cluster);
    updatePanic(context, cluster);
    for (const node of rotationChanges(context.state, cluster, context.atMs)) context.replaceNode(node);
    for (const node of context.transitions) {
      // A transition to `unknown` never fires a trigger.
      if (node.cluster === cluster && node.to !== "unknown") firings.push({ type: "state", cluster, node });
    }
    // A newly configured cluster fires no `nodes` trigger: its triggers wait for the first verdicts.
    if (emitNodesEvent(context, cluster, change) && !newClusters.has(cluster)) {
      firings.push({ type: "nodes", cluster });
    }
    if (emitActiveEvent(context, cluster, change)) firings.push({ type: "active", cluster });
    emitSparesEvent(context, cluster, change);
    firings.push(...primaryFirings(context, cluster, change));
  }
  createRuns(context, firings);
  updateIncidents(context);
}

/** Fires when a check with `roles` reveals a new primary. For Redis, the end of a failover fires instead. */
function primaryFirings({ state }: ApplyContext, cluster: string, change: ClusterChange): readonly Firing[] {
  const primary = soleClaimant(state, cluster);
  if (primary === undefined || primary.addr === change.claimantBefore) return [];
  const node = { cluster, addr: primary.addr, from: primary.state, to: primary.state, cause: "new primary" };
  return [{ type: "primary", cluster, node }];
}

/** The tool that assigns the roles does not know about spares, and no other node can take the writes. */
function activateSparePrimary(context: ApplyContext, cluster: string): void {
  const primary = soleClaimant(context.state, cluster);
  if (primary?.overlay?.kind === "spare") setNodeOverlay(context, primary, null, "it is the primary");
}

/**
 * Activates healthy spares, in configuration order, until `min_active_nodes` nodes of any role are healthy. Nodes
 * without a verdict count as healthy, because at the first start the spares' verdicts may arrive first.
 */
function activateSpares(context: ApplyContext, cluster: string): void {
  const config = clusterConfig(context.state, cluster);
  const minActive = config?.minActiveNodes ?? 0;
  if (config === undefined || minActive === 0) return;
  const nodes = clusterNodes(context.state, cluster);
  const healthy = nodes.filter(
    (node) => node.overlay === null && heldStateOf(node) === "healthy" && !failsRequests(node, config.policy),
  ).length;
  const unchecked = nodes.filter(
    (node) => node.overlay === null && node.cutIndex === 0 && node.state === "unknown",
  );
  const deficit = minActive - healthy - unchecked.length;
  const order = allows(context.state, "pools") ? config.nodes.map(({ addr }) => addr) : [];
  // Spares that are not in the configuration come last.
  const rank = (addr: string): number => (order.includes(addr) ? order.indexOf(addr) : order.length);
  const spares = nodes
    .filter((node) => node.overlay?.kind === "spare" && node.state === "healthy")
    .sort((a, b) => rank(a.addr) - rank(b.addr) || compareText(a.addr, b.addr))
    .slice(0, Math.max(0, deficit));
  for (const spare of spares) {
    setNodeOverlay(
      context,
      spare,
      null,
      `${counted(healthy, "healthy node")}, but min_active_nodes is ${minActive}`,
    );
  }
}

function emitNodesEvent(context: ApplyContext, cluster: string, change: ClusterChange): boolean {
  const added = [...change.added].sort();
  const removed = [...change.removed].sort();
  const changed = [...change.changed].sort();
  const parts = describeDifference({ added, removed, changed });
  if (parts.length === 0) return false;
  const data = { added, removed, changed, by: context.by };
  context.emit({ type: "nodes", cluster, message: parts.join("; "), data });
  return true;
}

function emitActiveEvent(context: ApplyContext, cluster: string, change: ClusterChange): boolean {
  const { wasActive } = change;
  const moved = [...wasActive.keys()]
    .filter((addr) => wasActive.get(addr) !== context.isActive({ cluster, addr }))
    .sort();
  if (moved.length === 0) return false;
  const joined = moved.filter((addr) => wasActive.get(addr) === false);
  const left = moved.filter((addr) => wasActive.get(addr) === true);
  const active = activeAddrs(context.state, cluster);
  const parts = describeDifference({ added: joined, removed: left, changed: [] });
  const message = `${counted(active.length, "node")} in rotation; ${parts.join("; ")}`;
  context.emit({ type: "active", cluster, message, data: { active, joined, left } });
  return true;
}

/** Emits an event when the number of missing spares changes. */
function emitSparesEvent(context: ApplyContext, cluster: string, change: ClusterChange): void {
  const missing = sparesMissing(context.state, cluster);
  if (missing === change.sparesMissingBefore) return;
  const wanted = clusterConfig(context.state, cluster)?.minSpareNodes ?? 0;
  const message =
    missing === 0
      ? `Enough healthy spares again (min_spare_nodes is ${wanted})`
      : `${counted(wanted - missing, "healthy spare")}, but min_spare_nodes is ${wanted}`;
  context.emit({ type: "spares", cluster, message, data: { missing, wanted } });
}

/** Starts or ends panic mode. It needs at least two nodes, because one failure alone is no mass failure. */
function updatePanic(context: ApplyContext, cluster: string): void {
  const { panics } = context.state;
  const config = clusterConfig(context.state, cluster);
  // A node without a first result takes no traffic, so it must not end the panic that keeps the others serving.
  const countsUnchecked = !panics.has(cluster) || !allows(context.state, "rankedRotation");
  const members = protectedNodes(clusterNodes(context.state, cluster), config);
  const nodes = members.filter((node) => countsUnchecked || heldStateOf(node) !== "unknown");
  const bad = nodes.filter((node) => heldStateOf(node) === "down").length;
  const isPanic =
    config !== undefined && members.length >= 2 && bad > config.policy.panicThreshold * nodes.length;
  if (isPanic === panics.has(cluster)) return;
  if (isPanic) panics.set(cluster, { sinceMs: context.atMs, index: context.index });
  else panics.delete(cluster);
  const down = `${bad} of ${counted(nodes.length, "node")} ${bad === 1 ? "is" : "are"} down`;
  const kept = allows(context.state, "rankedRotation")
    ? "they get traffic unless they are known to fail"
    : "nodes in rotation stay there unless their failure is conclusive";
  const message = isPanic
    ? `Panic mode started: ${down}; ${kept}, and nodes that never passed a check stay out`
    : config === undefined
      ? "Panic mode ended: the cluster was removed from the configuration"
      : `Panic mode ended: ${down}`;
  context.emit({ type: "panic", cluster, message, data: { isPanic, bad, total: nodes.length } });
}
