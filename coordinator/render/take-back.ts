/**
 * Finds the failed nodes that a proxy may use again once they pass its own check. Without a quorum or its agent, it
 * would otherwise lose servers and never regain one.
 */
import type { HttpOptions } from "../../common/config/checks/http.js";
import { protocolOf } from "../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { isSuppressed } from "../state/nodes/damping.js";
import { canSpareUnstable } from "../state/nodes/ranking.js";
import { protectedNodes } from "../state/nodes/rotation.js";
import { clusterNodes } from "../state/state.js";
import { allowsTraffic, booleanOf } from "./attribute-values.js";
import type { ProxyCheck } from "./proxy-check.js";

/** A proxy returns a server after one pass, which would defeat a `rise` that the user has raised. */
const RISE_MAX = 2;

/** Their addresses. Null if the proxy must take back no node of this cluster. */
export function returningNodesOf(
  state: StateView,
  balancer: BalancerConfig,
  cluster: ClusterConfig,
  proxyCheck: ProxyCheck | undefined,
): ReadonlySet<string> | null {
  // TCP clients must be disconnected from a failed node, and proxyless gRPC clients run no checks.
  if (protocolOf(balancer, cluster.type) !== "http" || !repeatsAllChecks(proxyCheck, cluster)) return null;
  const nodes = clusterNodes(state, cluster.name);
  if (!nodes.every(isPlain)) return null;
  const failed = nodes.filter(onlyFailsChecks);
  const damped = dampedOf(failed, nodes, cluster, state.panics.has(cluster.name));
  return new Set(failed.filter((node) => !damped.has(node)).map(({ addr }) => addr));
}

/** Whether a server that passes the proxy's check passes ours too. With TLS, only ours verifies the certificate. */
function repeatsAllChecks(proxyCheck: ProxyCheck | undefined, { checks }: ClusterConfig): boolean {
  const [check, ...others] = checks;
  if (check === undefined || others.length > 0 || proxyCheck?.request?.tls !== null) return false;
  const { expect_body, slow, degraded_status, redirects = 0 } = check.options as Partial<HttpOptions>;
  return (expect_body ?? slow ?? degraded_status) === undefined && redirects === 0 && check.rise <= RISE_MAX;
}

function isPlain({ attributes: { backup = false, check = true } }: NodeRecord): boolean {
  return booleanOf(backup) === false && booleanOf(check) === true;
}

/** Whether the node would be in rotation if it passed its checks, apart from flap damping. */
function onlyFailsChecks(node: NodeRecord): boolean {
  return (
    node.rotation.place === "out" &&
    (node.rotation.rule === "state" || node.rotation.rule === "certain") &&
    node.isStopped !== true &&
    node.requestFailures?.phase !== "ejected" &&
    allowsTraffic(node.attributes)
  );
}

/** The failed nodes that flap damping would hold out, as of the cluster's last failure, because rendering has no clock. */
function dampedOf(
  failed: readonly NodeRecord[],
  nodes: readonly NodeRecord[],
  cluster: ClusterConfig,
  isInPanic: boolean,
): ReadonlySet<NodeRecord> {
  const { policy } = cluster;
  const atMs = nodes.reduce((latest, { damping }) => Math.max(latest, damping.atMs), 0);
  const flapping = failed.filter((node) => policy.isDampingEnabled && isSuppressed(node, atMs));
  if (flapping.length === 0) return new Set();
  const counted = protectedNodes(nodes, cluster);
  return new Set(
    canSpareUnstable(counted, { policy, size: counted.length, isInPanic, atMs }) ? flapping : [],
  );
}
