import { counted } from "../../common/text/plural.js";
import type { ClusterChange, Context } from "./context.js";
import { followIncidents } from "./triggers/incidents.js";
import { allows } from "./features.js";
import { overlayNode } from "./nodes/nodes.js";
import { dueRotations, protectedNodes } from "./nodes/rotation.js";
import { activeAddrs, clusterConfig, clusterNodes, heldStateOf, listed, sparesMissing } from "./state.js";
import { createRuns } from "./triggers/triggers.js";
import type { Firing } from "./triggers/triggers.js";

/** What follows from an entry's changes: spares step in, panic begins or ends, events and runs appear. */
export function settle(context: Context, newClusters: ReadonlySet<string>): void {
  const firings: Firing[] = [];
  for (const [cluster, change] of context.changes()) {
    activateSpares(context, cluster);
    updatePanic(context, cluster);
    for (const node of dueRotations(context.state, cluster, context.atMs)) context.replaceNode(node);
    for (const node of context.transitions) {
      // Not knowing is no reason to act.
      if (node.cluster === cluster && node.to !== "unknown") firings.push({ type: "state", cluster, node });
    }
    // A cluster that has just been configured has not changed, and nothing is known of its nodes yet:
    // its triggers wait for the first verdicts.
    if (announceNodes(context, cluster, change) && !newClusters.has(cluster)) {
      firings.push({ type: "nodes", cluster });
    }
    if (announceActive(context, cluster, change)) firings.push({ type: "active", cluster });
    announceSpares(context, cluster, change);
  }
  createRuns(context, firings);
  followIncidents(context);
}

/**
 * Fills a deficit of healthy nodes, whatever their role, from the healthy spares, in the order of the file. Nodes that nobody has judged yet
 * count as healthy: at the first start the spares' verdicts may come first.
 */
function activateSpares(context: Context, cluster: string): void {
  const config = clusterConfig(context.state, cluster);
  const minActive = config?.minActiveNodes ?? 0;
  if (minActive === 0) return;
  const nodes = clusterNodes(context.state, cluster);
  const healthy = nodes.filter((node) => node.overlay === null && heldStateOf(node) === "healthy").length;
  const unjudged = nodes.filter(
    (node) => node.overlay === null && node.cutIndex === 0 && node.state === "unknown",
  );
  const deficit = minActive - healthy - unjudged.length;
  const inOrder = allows(context.state, "pools") ? (config?.nodes ?? []).map(({ addr }) => addr) : [];
  // Those that the file does not name come last.
  const rank = (addr: string): number => (inOrder.includes(addr) ? inOrder.indexOf(addr) : inOrder.length);
  const spares = nodes
    .filter((node) => node.overlay?.kind === "spare" && node.state === "healthy")
    .sort((a, b) => rank(a.addr) - rank(b.addr) || (a.addr < b.addr ? -1 : 1))
    .slice(0, Math.max(0, deficit));
  for (const spare of spares) {
    overlayNode(
      context,
      spare,
      null,
      `${counted(healthy, "healthy node")}, but min_active_nodes is ${minActive}`,
    );
  }
}

function announceNodes(context: Context, cluster: string, change: ClusterChange): boolean {
  const added = [...change.added].sort();
  const removed = [...change.removed].sort();
  const changed = [...change.changed].sort();
  const parts = [
    added.length > 0 ? `added ${listed(added)}` : "",
    removed.length > 0 ? `removed ${listed(removed)}` : "",
    changed.length > 0 ? `changed ${listed(changed)}` : "",
  ].filter((part) => part !== "");
  if (parts.length === 0) return false;
  const data = { added, removed, changed, by: context.by };
  context.emit({ type: "nodes", cluster, message: parts.join("; "), data });
  return true;
}

function announceActive(context: Context, cluster: string, change: ClusterChange): boolean {
  const { wasActive } = change;
  const moved = [...wasActive.keys()]
    .filter((addr) => wasActive.get(addr) !== context.isActive({ cluster, addr }))
    .sort();
  if (moved.length === 0) return false;
  const joined = moved.filter((addr) => wasActive.get(addr) === false);
  const left = moved.filter((addr) => wasActive.get(addr) === true);
  const active = activeAddrs(context.state, cluster);
  const parts = [
    joined.length > 0 ? `added ${listed(joined)}` : "",
    left.length > 0 ? `removed ${listed(left)}` : "",
  ].filter((part) => part !== "");
  const message = `${counted(active.length, "node")} in rotation; ${parts.join("; ")}`;
  context.emit({ type: "active", cluster, message, data: { active, joined, left } });
  return true;
}

/** The reserve says so when it is short, and when it is full again. */
function announceSpares(context: Context, cluster: string, change: ClusterChange): void {
  const missing = sparesMissing(context.state, cluster);
  if (missing === change.sparesMissingBefore) return;
  const wanted = clusterConfig(context.state, cluster)?.minSpareNodes ?? 0;
  const message =
    missing === 0
      ? `Enough healthy spares again (min_spare_nodes is ${wanted})`
      : `${counted(wanted - missing, "healthy spare")}, but min_spare_nodes is ${wanted}`;
  context.emit({ type: "spares", cluster, message, data: { missing, wanted } });
}

/** Panic looks at what is committed only, and at two nodes or more: one alone has no company to compare it with. */
function updatePanic(context: Context, cluster: string): void {
  const { panics } = context.state;
  const config = clusterConfig(context.state, cluster);
  const nodes = protectedNodes(clusterNodes(context.state, cluster));
  const bad = nodes.filter((node) => heldStateOf(node) === "down").length;
  const isPanic =
    config !== undefined && nodes.length >= 2 && bad > config.policy.panicThreshold * nodes.length;
  if (isPanic === panics.has(cluster)) return;
  if (isPanic) panics.set(cluster, { sinceMs: context.atMs, index: context.index });
  else panics.delete(cluster);
  const down = `${bad} of ${counted(nodes.length, "node")} ${bad === 1 ? "is" : "are"} down`;
  const message = isPanic
    ? `Panic mode started: ${down}; nodes in rotation stay there unless their failure is conclusive, and nodes that never passed a check stay out`
    : config === undefined
      ? "Panic mode ended: the cluster was removed from the configuration"
      : `Panic mode ended: ${down}`;
  context.emit({ type: "panic", cluster, message, data: { isPanic, bad, total: nodes.length } });
}
