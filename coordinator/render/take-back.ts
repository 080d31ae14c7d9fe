/**
 * Finds the failed nodes that a proxy may use again once they pass its own check. Without a quorum or its agent, it
 * would otherwise lose servers and never regain one.
 */
import type { HttpOptions } from "../../common/config/checks/http.js";
import { protocolOf } from "../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { wasFlapping } from "../state/nodes/damping.js";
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
  return new Set(nodes.filter((node) => onlyFailsChecks(node, cluster, state)).map(({ addr }) => addr));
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

/** Whether the node would be in rotation if it passed its checks. */
function onlyFailsChecks(node: NodeRecord, { name, policy }: ClusterConfig, state: StateView): boolean {
  return (
    node.rotation.place === "out" &&
    (node.rotation.rule === "state" || node.rotation.rule === "certain") &&
    node.isStopped !== true &&
    node.requestFailures?.phase !== "ejected" &&
    allowsTraffic(node.attributes) &&
    !(policy.isDampingEnabled && wasFlapping(node) && !state.panics.has(name))
  );
}
