import { hasFlag } from "../../common/config/attribute-flags.js";
import { hasDefaultSlowStart } from "../../common/config/defaults.js";
import { protocolOf } from "../../common/config/proxies/protocol.js";
import { memoizeByObject } from "../../common/memoize.js";
import { CLUSTER_TYPES, isRoleCheck } from "../../common/config/cluster-types.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig, ClusterType } from "../../common/config/schema/cluster.js";
import { routedClustersOf } from "../../common/config/proxies/route-table.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { NodeAttributes, NodeRole, Rotation } from "../../common/model/node.js";
import { nodeKey } from "../../common/model/node.js";
import { effectiveTags, ownTags } from "../../common/model/tags.js";
import { compareText } from "../../common/text/compare-text.js";
import { primaryPatienceMs } from "../state/failover/patience.js";
import { currentPrimary, publishedRoleOf } from "../state/failover/primary.js";
import { allows, currentMembers } from "../state/features.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { isAssessed } from "../state/state.js";
import { placeNodesByRole } from "../state/nodes/traffic.js";
import { checkedTlsOf } from "./node-tls.js";
import type { CheckedTls } from "./node-tls.js";
import { proxyCheckOf } from "./proxy-check.js";
import type { ProxyCheck } from "./proxy-check.js";
import { returningNodesOf } from "./take-back.js";

/** The only part of the state that renderers read, so nothing else can change a generation. */
export type BalancerView = {
  readonly balancer: BalancerConfig;
  /** In the configured order. */
  readonly clusters: readonly ClusterSlice[];
  /** Clusters that the load balancer references but that do not exist. */
  readonly missing: readonly string[];
  /** Set while older coordinators may be members. Comments must match theirs, or the generations would differ. */
  readonly hasLegacyComments?: true;
  /** Likewise below feature level `alignedProxies`: directives that older coordinators lack are omitted. */
  readonly hasLegacySettings?: true;
  /** Likewise below `quotedPaths`: paths that need quotes are ignored, and nginx may pick a backup that is down. */
  readonly hasLegacyAttributes?: true;
  /** Likewise below feature level `alignedProtocols`. */
  readonly hasLegacyProtocols?: true;
  /** Likewise below feature level `retriedUploads`. */
  readonly hasLegacyRetries?: true;
  /** Likewise below `inheritedLines`: generated settings override the user's lines in a wider section. */
  readonly hasLegacyPrecedence?: true;
};

/** A cluster as one frontend sees it. A node's `place` is its rotation state: in, draining or out. */
export type ClusterSlice = {
  readonly name: string;
  readonly type: ClusterType;
  /** The role that the proxy's own check can require. Null if there is none, or if Redis needs a password or TLS. */
  readonly visibleRole: NodeRole | null;
  /** Set for a frontend with `role: primary` whose servers accept a plain TCP connection, without TLS. */
  readonly isPlainPrimary?: true;
  /** Set for a frontend with `role: primary` if a check with `roles` reports the role. */
  readonly roleCheck?: CheckConfig;
  /** For how long the proxy must tolerate a silent server. Set if all traffic goes to a primary with `failover: auto`. */
  readonly patienceMs?: number;
  /** How the health checks use TLS. Absent if they do not. */
  readonly checkedTls?: CheckedTls;
  /**
   * The proxy skips a server that fails for it, but never all. Set from feature level `proxyChecks` on, if the whole
   * configuration is generated and lacks `check: false`. Not for a primary, which no other server can stand in for.
   */
  readonly skipsFailing?: true;
  /** The active check for `skipsFailing`. Absent if none is harmless. */
  readonly proxyCheck?: ProxyCheck;
  /** Nodes get `mayReturn` when they fail. */
  readonly takesBack?: true;
  /** Only for templates, from feature level `templateTags` on. */
  readonly tags?: readonly string[];
  /** Sorted by address. */
  readonly nodes: readonly NodeSlice[];
};

export type NodeSlice = {
  readonly addr: string;
  /** The IP address that the host name resolved to. If absent, the proxy resolves any name itself. */
  readonly ip?: string;
  readonly attributes: NodeAttributes;
  readonly place: Rotation["place"];
  /** Out of rotation, but the proxy may use it while it passes `proxyCheck`. */
  readonly mayReturn?: true;
  /** As service discovery reports them. Set if the cluster slice has `tags`. */
  readonly published?: { readonly role: NodeRole | null; readonly tags: readonly string[] };
};

/** The frontend that sends all its traffic to a cluster slice. A frontend with routes belongs to no slice. */
export function frontendOf(
  { frontends }: BalancerConfig,
  cluster: string,
): BalancerConfig["frontends"][string] | undefined {
  const frontend = Object.hasOwn(frontends, cluster) ? frontends[cluster] : undefined;
  return frontend?.routes === undefined ? frontend : undefined;
}

export function balancerView(state: StateView, balancer: BalancerConfig): BalancerView {
  const { clusters } = state.config.value;
  const nodesOf = new Map<string, NodeSlice[]>(balancer.clusters.map((cluster) => [cluster, []]));
  const isOneHost = networksOf(state).size <= 1;
  const decided = clustersWithDecisions(state);
  for (const record of state.nodes.values()) {
    const { cluster, rotation, ip } = record;
    const nodes = nodesOf.get(cluster);
    if (nodes === undefined) continue;
    // A loopback address resolved on another host would point the proxy at itself.
    const isIpUsable = ip !== undefined && (isOneHost || !isLoopbackHost(ip));
    // Without checks, an agent's report about one supervised server must not exclude the other nodes.
    const isUnchecked = !decided.has(cluster) || clusters[cluster]?.checks.length === 0;
    const place = isUnchecked && !isAssessed(record) ? "in" : rotation.place;
    nodes.push(cachedNodeSlice(record, place, isIpUsable ? ip : undefined));
  }

  const clusterSlices: ClusterSlice[] = [];
  const missing: string[] = [];
  for (const [cluster, nodes] of nodesOf) {
    const config = Object.hasOwn(clusters, cluster) ? clusters[cluster] : undefined;
    if (config === undefined) {
      missing.push(cluster);
      continue;
    }
    nodes.sort((a, b) => compareText(a.addr, b.addr));
    const slice = {
      name: cluster,
      type: config.type,
      visibleRole: checkableRoleOf(config),
      nodes,
      ...(balancer.type === "template" &&
        allows(state, "templateTags") &&
        withTagsAndRoles(nodes, config, state)),
    };
    const checkedTls = checkedTlsOf(config.checks);
    const patienceMs = primaryPatienceMs(state, cluster);
    const skipping = skippingOf(state, balancer, config, nodes);
    const returning = returningNodesOf(state, balancer, config, skipping.proxyCheck);
    clusterSlices.push(
      ...slicesPerFrontend({ ...slice, ...(checkedTls && { checkedTls }) }, balancer, config, state).map(
        (each) =>
          routesToPrimary(each, balancer, config)
            ? { ...each, ...(patienceMs > 0 && { patienceMs }) }
            : withTakeBack({ ...each, ...skipping }, returning),
      ),
    );
  }
  return {
    balancer:
      skipsServers(state, balancer) && hasDefaultSlowStart(balancer) ? withoutSlowStart(balancer) : balancer,
    clusters: clusterSlices,
    missing,
    ...(!allows(state, "rewordedComments") && { hasLegacyComments: true }),
    ...(!allows(state, "quotedPaths") && { hasLegacyAttributes: true }),
    ...(!allows(state, "alignedProxies") && { hasLegacySettings: true }),
    ...(!allows(state, "alignedProtocols") && { hasLegacyProtocols: true }),
    ...(!allows(state, "retriedUploads") && { hasLegacyRetries: true }),
    ...(!allows(state, "inheritedLines") && { hasLegacyPrecedence: true }),
  };
}

function skipsServers(state: StateView, { type, mode, isProxyCheckOff }: BalancerConfig): boolean {
  return allows(state, "proxyChecks") && type !== "template" && mode === "file" && !isProxyCheckOff;
}

/**
 * A server that was skipped for being busy must return with its full weight, or the overload would spread to the others.
 * Memoized, because server lines are cached by the identity of the settings.
 */
const withoutSlowStart = memoizeByObject((balancer: BalancerConfig): BalancerConfig => ({
  ...balancer,
  slowStartMs: 0,
}));

function skippingOf(
  state: StateView,
  balancer: BalancerConfig,
  cluster: ClusterConfig,
  nodes: readonly NodeSlice[],
): Pick<ClusterSlice, "skipsFailing" | "proxyCheck"> {
  const { type, isCheckedByProxy } = balancer;
  // A proxy that switched to a database's backup by itself would leave clients on both. Envoy is not sent idle backups.
  const couldSplitClients =
    type !== "envoy" &&
    !isCheckedByProxy &&
    protocolOf(balancer, cluster.type) === "tcp" &&
    nodes.some(({ attributes }) => hasFlag(attributes, "backup"));
  if (!skipsServers(state, balancer) || couldSplitClients) return {};
  const proxyCheck = proxyCheckOf(cluster, type, state.config.secretValues ?? []);
  return { skipsFailing: true, ...(proxyCheck && { proxyCheck }) };
}

function withTakeBack(slice: ClusterSlice, returning: ReadonlySet<string> | null): ClusterSlice {
  if (returning === null) return slice;
  const nodes = slice.nodes.map((node): NodeSlice =>
    node.place === "out" && returning.has(node.addr) ? { ...node, mayReturn: true } : node,
  );
  return { ...slice, takesBack: true, nodes };
}

function withTagsAndRoles(
  nodes: readonly NodeSlice[],
  cluster: ClusterConfig,
  state: StateView,
): Pick<ClusterSlice, "tags" | "nodes"> {
  const primary = currentPrimary(state, cluster.name);
  return {
    tags: cluster.tags ?? [],
    nodes: nodes.map((node) => {
      const record = state.nodes.get(nodeKey({ cluster: cluster.name, addr: node.addr })) as NodeRecord;
      const role = publishedRoleOf(record, primary);
      return { ...node, published: { role, tags: effectiveTags(cluster, { tags: ownTags(record), role }) } };
    }),
  };
}

/** One slice for each frontend that routes to the cluster, with the nodes in rotation for that frontend's role. */
function slicesPerFrontend(
  slice: ClusterSlice,
  { frontends }: BalancerConfig,
  { type, checks }: ClusterConfig,
  state: StateView,
): readonly ClusterSlice[] {
  const routing = frontendsTo(slice.name, frontends);
  if (routing.every(([name, { role }]) => name === slice.name && role === undefined)) return [slice];
  // Routes refer to the slice with the cluster's own name.
  const isNeededForRoutes =
    routing.every(([name]) => name !== slice.name) && routedClustersOf({ frontends }).includes(slice.name);
  const { speaksResp } = CLUSTER_TYPES[type];
  const roleCheck = checks.find(isRoleCheck);
  const perFrontend = routing.map(([name, { role }]): ClusterSlice =>
    role === undefined
      ? { ...slice, name }
      : {
          ...slice,
          name,
          ...(role === "primary" && !(speaksResp && usesTls(checks))
            ? { isPlainPrimary: true as const }
            : {}),
          ...(role === "primary" && roleCheck && { roleCheck }),
          visibleRole: role === "replica" || !speaksResp || needsCredentials(checks) ? null : role,
          nodes: placeNodesByRole(role, slice.nodes, state, slice.name),
        },
  );
  return isNeededForRoutes ? [slice, ...perFrontend] : perFrontend;
}

/** The frontends that send all their traffic to the cluster. */
function frontendsTo(target: string, frontends: BalancerConfig["frontends"]) {
  return Object.entries(frontends).filter(
    ([name, { cluster = name, routes }]) => routes === undefined && cluster === target,
  );
}

/** The roles to which a load balancer routes in one of its clusters. Null stands for all nodes in rotation. */
export function frontendRolesOf(
  { frontends }: BalancerConfig,
  cluster: string,
): readonly (NodeRole | null)[] {
  const roles = frontendsTo(cluster, frontends).map(([, { role }]) => role ?? null);
  const isRouted = routedClustersOf({ frontends }).includes(cluster) && !Object.hasOwn(frontends, cluster);
  // Without a frontend, the proxy's own configuration uses the backend.
  return roles.length === 0 || isRouted ? [...roles, null] : roles;
}

function routesToPrimary(
  { name }: ClusterSlice,
  balancer: BalancerConfig,
  { checks }: ClusterConfig,
): boolean {
  const role = frontendOf(balancer, name)?.role;
  return role === undefined
    ? checks.some(({ options }) => options["require_role"] === "primary")
    : role === "primary";
}

const slices = new WeakMap<NodeRecord, NodeSlice>();

/** Returns the same object while the node is unchanged, so that renderers can cache by identity. */
function cachedNodeSlice(record: NodeRecord, place: NodeSlice["place"], ip: string | undefined): NodeSlice {
  const before = slices.get(record);
  if (before !== undefined && before.place === place && before.ip === ip) return before;
  const { addr, attributes } = record;
  const slice = { addr, attributes, place, ...(ip === undefined ? {} : { ip }) };
  slices.set(record, slice);
  return slice;
}

/**
 * Clusters in which at least one node has a decision. In the others (for example with a wrong password) proxies use all
 * nodes, because treating "unknown" as "out of rotation" would cause an outage.
 */
function clustersWithDecisions({ nodes }: StateView): ReadonlySet<string> {
  const decided = new Set<string>();
  for (const node of nodes.values())
    if (!decided.has(node.cluster) && node.overlay === null && isAssessed(node)) decided.add(node.cluster);
  return decided;
}

/** The networks of all coordinators and agents. A loopback address is only meaningful within one. */
function networksOf({ members, agents }: StateView): ReadonlySet<string | undefined> {
  const present = currentMembers(members);
  return new Set([...present, ...agents.values()].map(({ networkIdentity }) => networkIdentity));
}

function checkableRoleOf({ type, checks }: ClusterConfig): NodeRole | null {
  if (!CLUSTER_TYPES[type].speaksResp) return null;
  const roles = checks.map(({ options }) => options["require_role"]).filter((role) => role !== undefined);
  const [role] = roles;
  return needsCredentials(checks) || (role !== "primary" && role !== "replica") ? null : role;
}

function needsCredentials(checks: ClusterConfig["checks"]): boolean {
  return checks.some(({ options }) => CREDENTIAL_KEYS.some((key) => options[key] !== undefined));
}

function usesTls(checks: ClusterConfig["checks"]): boolean {
  return checks.some(({ options }) => options["tls"] !== undefined && options["tls"] !== false);
}

/** The options of a Redis check that imply credentials. */
const CREDENTIAL_KEYS = ["username", "password", "password_file", "tls"];

/** All directives that the user added to a load balancer. */
export function userLinesOf(balancer: BalancerConfig): readonly string[] {
  return [
    ...balancer.globalOptions,
    ...balancer.defaultsOptions,
    ...balancer.backendOptions,
    ...Object.values(balancer.frontends).flatMap(({ options }) => options),
  ];
}
