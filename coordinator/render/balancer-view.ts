import { CLUSTER_TYPES } from "../../common/config/cluster-types.js";
import type { BalancerConfig, ClusterConfig, ClusterType } from "../../common/config/model.js";
import type { Address } from "../../common/model/address.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { NodeAttributes, NodeRole, Rotation } from "../../common/model/node.js";
import { allows } from "../state/features.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { isAssessed } from "../state/state.js";
import { byRole } from "./by-role.js";
import { checkedTlsOf } from "./node-tls.js";
import type { CheckedTls } from "./node-tls.js";

/** What a renderer reads of the state, and nothing else: what is not here cannot change a generation. */
export type BalancerView = {
  readonly balancer: BalancerConfig;
  /** In the balancer's order. */
  readonly clusters: readonly ClusterSlice[];
  /** Clusters that the balancer names and the state does not have. */
  readonly missing: readonly string[];
  /** Set while older coordinators may be members: rendered comments must then match theirs, or the generations would differ. */
  readonly hasLegacyComments?: true;
  /** Set below the feature level `alignedProxies`, for the same reason: the settings of that level are left out. */
  readonly hasLegacySettings?: true;
};

export type ClusterSlice = {
  readonly name: string;
  readonly type: ClusterType;
  /**
   * The role that nodes have to have in order to serve, where anybody who connects can see it; null: none is asked for,
   * or it takes a password or a certificate to see it.
   */
  readonly visibleRole: NodeRole | null;
  /** Set for a frontend with `role: primary` whose servers accept a plain TCP connection, without TLS. */
  readonly isPlainPrimary?: true;
  /** Absent: the health checks do not use TLS. */
  readonly checkedTls?: CheckedTls;
  /** Sorted by address. */
  readonly nodes: readonly NodeSlice[];
};

export type NodeSlice = {
  readonly addr: string;
  /** Where its name leads, an IP address; absent: it has none, or proxies have to find out themselves. */
  readonly ip?: string;
  readonly attributes: NodeAttributes;
  readonly place: Rotation["place"];
};

/** Where a balancer's proxies listen for a cluster; undefined: they do not. */
export function frontendOf(
  { frontends }: BalancerConfig,
  cluster: string,
): BalancerConfig["frontends"][string] | undefined {
  return Object.hasOwn(frontends, cluster) ? frontends[cluster] : undefined;
}

/** Cuts the part of the state that one balancer depends on. */
export function balancerView(state: StateView, balancer: BalancerConfig): BalancerView {
  const { clusters } = state.config.value;
  const nodesOf = new Map<string, NodeSlice[]>(balancer.clusters.map((cluster) => [cluster, []]));
  const isOneHost = networksOf(state).size <= 1;
  const judged = judgedClusters(state);
  for (const record of state.nodes.values()) {
    const { cluster, rotation, ip } = record;
    const nodes = nodesOf.get(cluster);
    if (nodes === undefined) continue;
    // Another host's loopback address leads a proxy to itself.
    const isMeant = ip !== undefined && (isOneHost || !isLoopbackHost(ip));
    // Without checks, a keeper's word on its server says nothing against the others.
    const isBeyondJudging = !judged.has(cluster) || clusters[cluster]?.checks.length === 0;
    const place = isBeyondJudging && !isAssessed(record) ? "in" : rotation.place;
    nodes.push(sliceOf(record, place, isMeant ? ip : undefined));
  }

  const found: ClusterSlice[] = [];
  const missing: string[] = [];
  for (const [cluster, nodes] of nodesOf) {
    const config = Object.hasOwn(clusters, cluster) ? clusters[cluster] : undefined;
    if (config === undefined) {
      missing.push(cluster);
      continue;
    }
    nodes.sort((a, b) => (a.addr < b.addr ? -1 : 1));
    const slice = { name: cluster, type: config.type, visibleRole: visibleRoleOf(config), nodes };
    const checkedTls = checkedTlsOf(config.checks);
    found.push(...sidesOf({ ...slice, ...(checkedTls && { checkedTls }) }, balancer, config, state));
  }
  return {
    balancer,
    clusters: found,
    missing,
    ...(!allows(state, "rewordedComments") && { hasLegacyComments: true }),
    ...(!allows(state, "alignedProxies") && { hasLegacySettings: true }),
  };
}

/** A cluster as each of the frontends has it that lead to it. */
function sidesOf(
  slice: ClusterSlice,
  { frontends }: BalancerConfig,
  { checks }: ClusterConfig,
  state: StateView,
): readonly ClusterSlice[] {
  const leading = Object.entries(frontends).filter(([name, { cluster = name }]) => cluster === slice.name);
  if (leading.every(([name, { role }]) => name === slice.name && role === undefined)) return [slice];
  return leading.map(([name, { role }]) =>
    role === undefined
      ? { ...slice, name }
      : {
          ...slice,
          name,
          ...(role === "primary" && !usesTls(checks) ? { isPlainPrimary: true as const } : {}),
          visibleRole: role === "replica" || isLocked(checks) ? null : role,
          nodes: byRole(role, slice.nodes, state, slice.name),
        },
  );
}

const slices = new WeakMap<NodeRecord, NodeSlice>();

/** The same object for as long as nothing of it changes: what was made of it can then be used again. */
function sliceOf(record: NodeRecord, place: NodeSlice["place"], ip: string | undefined): NodeSlice {
  const before = slices.get(record);
  if (before !== undefined && before.place === place && before.ip === ip) return before;
  const { addr, attributes } = record;
  const slice = { addr, attributes, place, ...(ip === undefined ? {} : { ip }) };
  slices.set(record, slice);
  return slice;
}

/**
 * Clusters with a node that a quorum has judged. Where none is, be it for a wrong password, proxies do what they would
 * without us, and use them all: "not known" rendered as "not used" would be an outage of our own.
 */
function judgedClusters({ nodes }: StateView): ReadonlySet<string> {
  const judged = new Set<string>();
  for (const node of nodes.values())
    if (!judged.has(node.cluster) && node.overlay === null && isAssessed(node)) judged.add(node.cluster);
  return judged;
}

/** Of all coordinators and agents: a loopback address means the same within one. */
function networksOf({ members, agents }: StateView): ReadonlySet<string | undefined> {
  const present = [...members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  return new Set([...present, ...agents.values()].map(({ networkIdentity }) => networkIdentity));
}

/** Where a proxy connects to for a node: where checks found it, if that is known. */
export function reachOf({ ip }: NodeSlice, address: Address): Address {
  return ip === undefined || address.kind === "unix" ? address : { ...address, host: ip };
}

function visibleRoleOf({ type, checks }: ClusterConfig): NodeRole | null {
  if (!CLUSTER_TYPES[type].hasRoles) return null;
  const roles = checks.map(({ options }) => options["require_role"]).filter((role) => role !== undefined);
  const [role] = roles;
  return isLocked(checks) || (role !== "primary" && role !== "replica") ? null : role;
}

function isLocked(checks: ClusterConfig["checks"]): boolean {
  return checks.some(({ options }) => REDIS_KEYS.some((key) => options[key] !== undefined));
}

function usesTls(checks: ClusterConfig["checks"]): boolean {
  return checks.some(({ options }) => options["tls"] !== undefined && options["tls"] !== false);
}

/** What a Redis check shows in order to be let in. */
const REDIS_KEYS = ["username", "password", "password_file", "tls"];
