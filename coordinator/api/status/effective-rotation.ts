/** Where the proxies treat a node differently from its committed rotation, the status shows what the proxies do. */
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { Rotation, NodeRole } from "../../../common/model/node.js";
import { NO_VERDICT_GRACE_MS } from "../../../common/model/delivery.js";
import { isReadyStandby, lastResortReplicas, nginxExclusionOf } from "../../state/nodes/traffic.js";
import { currentPrimary } from "../../state/failover/primary.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { clusterConfig, clusterNodes, isActive, isAssessed } from "../../state/state.js";

/** Without `rule`, the committed rule still applies. */
type EffectiveRotation = {
  readonly place: Rotation["place"];
  readonly rule?: string;
  readonly reason: string;
};

export function getsTraffic(node: NodeRecord, state: StateView, nowMs: number): boolean {
  return (effectiveRotationOf(node, state, nowMs) ?? node.rotation).place === "in";
}

/** Null if the committed rotation is the whole truth. */
export function effectiveRotationOf(
  node: NodeRecord,
  state: StateView,
  nowMs: number,
): EffectiveRotation | null {
  if (!isActive(node) && !isUsedUnchecked(node, state, nowMs)) return null;
  const { attributes } = node;
  if (attributes["weight"] === 0)
    return { place: "draining", rule: "weight", reason: "its weight is 0, so it gets no new traffic" };
  const flag = nginxExclusionOf(state, node);
  if (flag !== undefined)
    return {
      place: balancersOf(node, state).every(({ type }) => type === "nginx") ? "out" : "in",
      rule: "attribute",
      reason: `nginx sends it no traffic, because it has the attribute "${flag}"`,
    };
  if (!isActive(node))
    return {
      place: "in",
      rule: "unchecked",
      reason: "no health check of its cluster has a result, so the load balancers use it",
    };
  return attributes["backup"] === true && node.state === "healthy"
    ? { place: "in", reason: "it is a backup, which gets traffic only while no other node can" }
    : null;
}

/** The rule of `balancerView`, once the first delivery has stopped waiting for checks. */
function isUsedUnchecked(node: NodeRecord, state: StateView, nowMs: number): boolean {
  if (isAssessed(node) || balancersOf(node, state).length === 0) return false;
  if (clusterConfig(state, node.cluster)?.checks.length === 0) return true;
  return nowMs - node.sinceMs >= NO_VERDICT_GRACE_MS && !hasDecisions(node.cluster, state);
}

/** Cached per log index, because each of a cluster's thousands of nodes needs it. */
const decided = new WeakMap<StateView, { readonly index: number; readonly clusters: Map<string, boolean> }>();

function hasDecisions(cluster: string, state: StateView): boolean {
  let cache = decided.get(state);
  if (cache?.index !== state.index) decided.set(state, (cache = { index: state.index, clusters: new Map() }));
  const result =
    cache.clusters.get(cluster) ??
    clusterNodes(state, cluster).some((node) => node.overlay === null && isAssessed(node));
  cache.clusters.set(cluster, result);
  return result;
}

function balancersOf({ cluster }: NodeRecord, { config }: StateView): readonly BalancerConfig[] {
  return Object.values(config.value.balancers).filter(({ clusters }) => clusters.includes(cluster));
}

/**
 * The role for which a node gets traffic although it is out of rotation. Role frontends, Sentinel clients and service
 * discovery use a degraded primary, because it has no substitute, and they read from standby replicas.
 */
export function routedRole(state: StateView, node: NodeRecord): NodeRole | null {
  if (node.role === null || isActive(node)) return null;
  const primary = currentPrimary(state, node.cluster);
  if (primary?.node.addr === node.addr && primary.isServing) return "primary";
  if (node.symptom === "unlinked" && lastResortReplicas(state, node.cluster).includes(node)) return "replica";
  return node.role === "replica" && isReadyStandby(state, node) ? "replica" : null;
}
