/**
 * Finds the failed nodes that a proxy may use again once they pass its own check. Without a quorum or its agent, it
 * would otherwise lose servers and never regain one.
 */
import type { HttpOptions } from "../../common/config/checks/http.js";
import { protocolOf } from "../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { wasFlapping } from "../state/nodes/damping.js";
import { heldStateOf } from "../state/state.js";
import { booleanOf, integerOf } from "./attribute-values.js";
import type { ClusterSlice, NodeSlice } from "./balancer-view.js";

/** A proxy returns a server after one pass, which would defeat a `rise` that the user has raised. */
const RISE_MAX = 2;

export function withTakeBack(
  slice: ClusterSlice,
  cluster: ClusterConfig,
  balancer: BalancerConfig,
  state: StateView,
): ClusterSlice {
  // TCP clients must be disconnected from a failed node, and proxyless gRPC clients run no checks.
  const isHttp = protocolOf(balancer, cluster.type) === "http";
  if (!isHttp || !repeatsAllChecks(slice, cluster) || !slice.nodes.every(isPlain)) return slice;
  const recordOf = ({ addr }: NodeSlice): NodeRecord =>
    state.nodes.get(nodeKey({ cluster: cluster.name, addr })) as NodeRecord;
  // When no node passes its check, Envoy uses all that it knows, and the dead ones must not be among them.
  const serving = balancer.type === "envoy" ? slice.nodes.filter(({ place }) => place === "in") : [];
  if (serving.length > 0 && serving.every((node) => heldStateOf(recordOf(node)) === "down")) return slice;
  return {
    ...slice,
    takesBack: true,
    nodes: slice.nodes.map((node) =>
      node.place === "out" && onlyFailsChecks(recordOf(node), cluster, state)
        ? { ...node, mayReturn: true }
        : node,
    ),
  };
}

/** Whether a server that passes the proxy's check passes ours too. With TLS, only ours verifies the certificate. */
function repeatsAllChecks({ proxyCheck }: ClusterSlice, { checks }: ClusterConfig): boolean {
  const [check, ...others] = checks;
  if (check === undefined || others.length > 0 || proxyCheck?.request?.tls !== null) return false;
  const { expect_body, slow, degraded_status, redirects = 0 } = check.options as Partial<HttpOptions>;
  return (expect_body ?? slow ?? degraded_status) === undefined && redirects === 0 && check.rise <= RISE_MAX;
}

function isPlain({ attributes: { backup = false, check = true } }: NodeSlice): boolean {
  return booleanOf(backup) === false && booleanOf(check) === true;
}

/** Whether the node would be in rotation if it passed its checks. */
function onlyFailsChecks(node: NodeRecord, { name, policy }: ClusterConfig, state: StateView): boolean {
  return (
    (node.rotation.rule === "state" || node.rotation.rule === "certain") &&
    node.isStopped !== true &&
    node.requestFailures?.phase !== "ejected" &&
    integerOf(node.attributes["weight"] ?? 1) !== 0 &&
    ["down", "drain"].every((flag) => booleanOf(node.attributes[flag] ?? false) !== true) &&
    !(policy.isDampingEnabled && wasFlapping(node) && !state.panics.has(name))
  );
}
