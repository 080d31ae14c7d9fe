import { hasRoles } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { ServiceNode, ServiceNodes } from "../../../common/model/discovery/services.js";
import { ownTags } from "../../../common/model/tags.js";
import { NO_VERDICT_GRACE_MS } from "../../../common/model/delivery.js";
import { networkScopeOf } from "../../../coordinator/state/nodes/network-scope.js";
import { placeNodesByRole } from "../../../coordinator/state/nodes/traffic.js";
import type { NodeRecord, StateView } from "../../../coordinator/state/model.js";
import { isAssessed } from "../../../coordinator/state/state.js";

/** Load balancers skip a node with this weight, and so does service discovery. */
const NO_TRAFFIC_WEIGHT = 0;
const WEIGHT_DEFAULT = 1;

/**
 * The nodes that service discovery returns for a cluster: the same ones that its load balancers use. While no node has
 * a verdict, it returns none during a grace period (`isWaiting`) and all of them afterwards. Pure.
 * @param context `nowMs` is compared with the leader's timestamps. The 20 s grace period tolerates clock skew.
 */
export function serviceNodesOf(
  cluster: ClusterConfig,
  records: readonly NodeRecord[],
  context: {
    readonly state: Pick<StateView, "config" | "nodes" | "failovers" | "agents" | "members" | "featureLevel">;
    /** The network identity of this coordinator. */
    readonly networkIdentity: string;
    readonly nowMs: number;
  },
): { readonly nodes: ServiceNodes; readonly isWaiting: boolean } {
  const hasNoVerdict = !records.some((record) => record.overlay === null && isAssessed(record));
  const newestMs = Math.max(...records.map(({ sinceMs }) => sinceMs));
  const isWaiting =
    hasNoVerdict && cluster.checks.length > 0 && context.nowMs - newestMs < NO_VERDICT_GRACE_MS;
  const withRotation = records.map((record) => {
    const isAssumedUp = !isAssessed(record) && (cluster.checks.length === 0 || (hasNoVerdict && !isWaiting));
    return {
      addr: record.addr,
      attributes: record.attributes,
      place: isAssumedUp ? "in" : record.rotation.place,
    };
  });
  const addrsWithRole = (role: "primary" | "replica"): ReadonlySet<string> => {
    const nodes = hasRoles(cluster) ? placeNodesByRole(role, withRotation, context.state, cluster.name) : [];
    return new Set(nodes.filter(({ place }) => place === "in").map(({ addr }) => addr));
  };
  const [primaries, replicas] = [addrsWithRole("primary"), addrsWithRole("replica")];
  const nodes = new Map<string, ServiceNode>();
  for (const [at, record] of records.entries()) {
    const { addr, attributes, ip = "" } = record;
    const weight = trafficWeightOf(record);
    const isActive = withRotation[at]?.place === "in";
    const [isPrimary, isReplica] = [primaries.has(addr), replicas.has(addr)];
    const network = networkScopeOf(record, context);
    if (weight === NO_TRAFFIC_WEIGHT || network === null || !(isActive || isPrimary || isReplica)) continue;
    const isBackup = attributes["backup"] === true;
    const tags = dnsTagsOfNode(record, cluster);
    const node = { addr, ip, weight, isBackup, isActive, isPrimary, isReplica, networkIdentity: network };
    nodes.set(addr, tags.length === 0 ? node : Object.assign(node, { tags }));
  }
  return { nodes, isWaiting: isWaiting && records.length > 0 };
}

export function trafficWeightOf({ attributes }: Pick<NodeRecord, "attributes">): number {
  return typeof attributes["weight"] === "number" ? attributes["weight"] : WEIGHT_DEFAULT;
}

const tagCache = new WeakMap<
  NodeRecord,
  { readonly cluster: ClusterConfig; readonly tags: readonly string[] }
>();

/** Cached, because the whole cluster is recomputed between a decision and its delivery. */
function dnsTagsOfNode(record: NodeRecord, cluster: ClusterConfig): readonly string[] {
  const cached = tagCache.get(record);
  if (cached?.cluster === cluster) return cached.tags;
  const own = ownTags(record);
  if (own.length === 0 && cluster.tags === undefined) return own;
  const tags = dnsTagsOf([...own, ...(cluster.tags ?? [])]);
  tagCache.set(record, { cluster, tags });
  return tags;
}

/** Every agent that serves DNS gets these tags for every node, in one message. Listed in docs/reference/limits.md. */
const CHARS_MAX = 512;

/** The tags that can be part of a DNS name, in lower case. Those beyond the limit are left out. */
function dnsTagsOf(tags: readonly string[]): readonly string[] {
  const names = tags.filter((tag) => tag.split(".").every((label) => /^[\w:-]{1,63}$/.test(label)));
  let chars = 0;
  return [...new Set(names.map((tag) => tag.toLowerCase()))].filter(
    (tag) => (chars += tag.length) <= CHARS_MAX,
  );
}
