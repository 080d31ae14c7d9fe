import ipaddr from "ipaddr.js";

import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { JsonObject } from "../../../common/config/json.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { Address } from "../../../common/model/address.js";
import { attributeOf } from "../../../common/config/problems/attribute-warnings.js";
import { parseAlgorithm } from "../../../common/config/proxies/algorithm.js";
import { PROXY_RULES } from "../../../common/config/proxies/proxy-rules.js";
import { resolvedAddressOf } from "../../../common/model/address.js";
import { booleanOf, integerOf, warnInvalid, type Warn } from "../attribute-values.js";
import type { ClusterSlice, NodeSlice } from "../balancer-view.js";
import { renderNodes } from "../render-nodes.js";
import type { RenderNotes } from "../render-nodes.js";
import { endpointCheckOf, repeatableRoleCheck } from "./role-check.js";
import { endpointSkippingOf } from "./skipping.js";
import type { EnvoySkipping } from "./skipping.js";
import { socketTagOf, upstreamSocket } from "./tls.js";
import type { UpstreamTlsContext } from "./tls.js";

/** A cluster's rendered endpoints, and the cluster settings that they require. */
export type ClusterEndpoints = {
  /** A `ClusterLoadAssignment`. */
  readonly assignment: JsonObject;
  /** Some addresses are host names, which Envoy resolves itself. */
  readonly hasNames: boolean;
  readonly count: number;
  /** The transport sockets by tag. A null value means plain text. */
  readonly sockets: ReadonlyMap<string, JsonObject | null>;
  /** The connection limit per node. Null if there is none. */
  readonly maxConnections: number | null;
};

const HEALTH = { in: "HEALTHY", draining: "DRAINING", out: "UNHEALTHY" } as const;
const UNSUPPORTED_ATTRIBUTES = Object.keys(PROXY_RULES.envoy.attributes);
const WEIGHT_MAX = 65_535;
/** Envoy rejects a group of endpoints whose weights add up to more. */
const TOTAL_WEIGHT_MAX = 2 ** 32 - 1;
const ROTATION_WEIGHT_FACTOR = 10_000;

type NodePart = {
  readonly addr: string;
  /** An `LbEndpoint`. */
  readonly endpoint: JsonObject;
  readonly isBackup: boolean;
  readonly mayReturn: boolean;
  readonly hasName: boolean;
  readonly tag: string;
  readonly socket: JsonObject | null;
  readonly certificates: ReadonlySet<string>;
  /** 0 means no limit. */
  readonly maxConnections: number;
  /** Attributes that Envoy does not support. */
  readonly unsupported: readonly string[];
};

/**
 * Renders a cluster's endpoints. Nodes out of rotation are included as unhealthy, except where Envoy has a panic mode.
 * @param certificates Receives the paths of Envoy's client certificates.
 */
export function renderEndpoints(
  cluster: ClusterSlice,
  { balancer, ...context }: Omit<NodeContext, "roleCheck"> & { readonly balancer: BalancerConfig },
  certificates: Set<string>,
  notes: RenderNotes,
): ClusterEndpoints {
  const nodeContext = { ...context, roleCheck: repeatableRoleCheck(cluster) };
  const parts = renderNodes(
    cluster,
    { balancer, variant: JSON.stringify(nodeContext), make: (...node) => partOf(nodeContext, ...node) },
    notes,
  );
  const warn = (problem: string): void => void notes.warnings.push(`cluster "${cluster.name}": ${problem}`);
  const sockets = new Map<string, JsonObject | null>();
  const unsupported = new Set<string>();
  for (const part of parts) {
    sockets.set(part.tag, part.socket);
    for (const file of part.certificates) certificates.add(file);
    for (const name of part.unsupported) {
      if (!unsupported.has(name))
        warn(`attribute "${name}" of ${part.addr} is ignored: Envoy has no equivalent`);
      unsupported.add(name);
    }
  }
  const withSocketTag = ({ endpoint, tag }: NodePart): JsonObject =>
    sockets.size > 1
      ? { ...endpoint, metadata: { filter_metadata: { "envoy.transport_socket_match": { tag } } } }
      : endpoint;
  const listed =
    context.skipping === null ? parts : withStandIns(usableOf(parts, balancer), standInsOf(parts, balancer));
  const [regular, backups] = [false, true].map((isBackup) =>
    listed.filter((part) => part.isBackup === isBackup).map(withSocketTag),
  ) as [JsonObject[], JsonObject[]];
  // One priority per backup, so that only one is used at a time, as in HAProxy. Otherwise writes would be split.
  const ranked = backups.slice(0, BACKUP_PRIORITIES_MAX).map((backup) => [backup]);
  const rest = backups.slice(BACKUP_PRIORITIES_MAX);
  // Priorities must start at 0 and have no gaps.
  const groups = [regular, ...ranked, rest].filter((group) => group.length > 0);
  return {
    assignment: {
      cluster_name: cluster.name,
      endpoints: groups.map((endpoints, priority) => ({
        ...(priority === 0 ? {} : { priority }),
        // Proxyless gRPC clients ignore a group without a locality and a weight.
        ...(context.isHttp2 ? { locality: {}, load_balancing_weight: 1 } : {}),
        lb_endpoints: endpoints,
      })),
      // By default Envoy spills over to backups as soon as some regular nodes are down, and may panic.
      ...(groups.length > 1 || context.skipping !== null
        ? { policy: { overprovisioning_factor: overprovisioningOf(listed) } }
        : {}),
    },
    hasNames: listed.some(({ hasName }) => hasName),
    count: listed.length,
    sockets,
    maxConnections: maxConnectionsOf(parts, warn),
  };
}

/**
 * The nodes that may get traffic. Idle backups are among them only with `check: true`: panic mode ignores priorities, and
 * one failed connect would send this Envoy's writes to a backup.
 */
function usableOf(parts: readonly NodePart[], { isCheckedByProxy }: BalancerConfig): readonly NodePart[] {
  const usable = parts.filter(({ endpoint }) => endpoint["health_status"] === HEALTH.in);
  if (isCheckedByProxy) return usable;
  const regular = usable.filter(({ isBackup }) => !isBackup);
  return regular.length > 0 ? regular : usable.slice(0, 1);
}

/**
 * The failed nodes that take the share of a skipped one, once they pass Envoy's check. As equals, they would keep their
 * traffic until that check has failed too. Envoy's hash rings ignore degraded endpoints.
 */
function standInsOf(parts: readonly NodePart[], { algorithm }: BalancerConfig): readonly NodePart[] {
  if (parseAlgorithm(algorithm)?.kind === "hash") return [];
  return parts
    .filter(({ mayReturn }) => mayReturn)
    .map((part) => ({ ...part, endpoint: { ...part.endpoint, health_status: "DEGRADED" } }));
}

/**
 * If no endpoint passes its check, Envoy spreads requests over all of them by weight. The check may be wrong while the
 * stand-ins are really dead, so the nodes in rotation outweigh them. While any endpoint passes, Envoy balances healthy
 * and degraded ones separately, and the factor has no effect.
 */
function withStandIns(usable: readonly NodePart[], standIns: readonly NodePart[]): readonly NodePart[] {
  if (standIns.length === 0) return usable;
  const weightOf = ({ endpoint }: NodePart) => Number(endpoint["load_balancing_weight"] ?? 1);
  const total = [...usable, ...standIns].reduce((sum, part) => sum + weightOf(part), 0);
  const factor = Math.min(ROTATION_WEIGHT_FACTOR, Math.floor(TOTAL_WEIGHT_MAX / total));
  const heavier = usable.map((part) => ({
    ...part,
    endpoint: { ...part.endpoint, load_balancing_weight: weightOf(part) * factor },
  }));
  return [...heavier, ...standIns];
}

/** With stand-ins, the nodes in rotation together make up exactly 100%. */
function overprovisioningOf(listed: readonly NodePart[]): number {
  const inRotation = listed.filter(({ mayReturn }) => !mayReturn).length;
  if (inRotation === 0 || inRotation === listed.length) return OVERPROVISIONING_FACTOR;
  return Math.ceil((100 * listed.length) / inRotation);
}

type NodeContext = UpstreamTlsContext & {
  readonly skipping: EnvoySkipping | null;
  readonly roleCheck: CheckConfig | undefined;
};

function partOf(context: NodeContext, node: NodeSlice, address: Address, warn: Warn): NodePart | null {
  const { addr, attributes } = node;
  const target = resolvedAddressOf(node, address);
  const hasName = isHostName(target);
  if (address.kind === "tcp" && address.host.includes("%")) {
    warn("Envoy does not support IPv6 zones, so the node is omitted; use an address without %");
    return null;
  }
  // Omit an unresolved node that is out of rotation, because its name would change the cluster's type to DNS.
  if (hasName && node.place === "out") return null;
  const certificates = new Set<string>();
  const socket = upstreamSocket(attributes, address, context, certificates);
  const { roleCheck, skipping } = context;
  const check = {
    ...(roleCheck && endpointCheckOf(roleCheck, attributes, address)),
    ...(skipping?.check && endpointSkippingOf(skipping.check, attributes, address)),
  };
  return {
    addr,
    hasName,
    socket,
    certificates,
    endpoint: endpointOf(node, target, check, warn),
    isBackup: booleanOf(attributes["backup"] ?? false) === true,
    mayReturn: node.mayReturn === true && skipping?.check?.request != null,
    tag: socketTagOf(socket),
    maxConnections: integerOf(attributeOf(attributes, "maxconn") ?? 0) ?? 0,
    unsupported: UNSUPPORTED_ATTRIBUTES.filter((name) => (attributeOf(attributes, name) ?? false) !== false),
  };
}

/** Envoy's highest priority is 128. */
const BACKUP_PRIORITIES_MAX = 127;

/** In percent. One healthy node out of 10,000 is enough to prevent spillover. */
const OVERPROVISIONING_FACTOR = 1_000_000;

function endpointOf(
  { attributes, place }: NodeSlice,
  address: Address,
  check: JsonObject,
  warn: Warn,
): JsonObject {
  const weight = integerOf(attributes["weight"] ?? 1);
  const isValidWeight = weight !== null && weight >= 0 && weight <= WEIGHT_MAX;
  if (!isValidWeight) warnInvalid("weight", attributes["weight"], `an integer from 0 to ${WEIGHT_MAX}`, warn);
  // Weight 0 means drain in HAProxy. Envoy rejects that weight, so use its health status instead.
  const isDrained = weight === 0 && place === "in";
  return {
    endpoint: { address: toEnvoyAddress(address), ...check },
    health_status: isDrained ? HEALTH.draining : HEALTH[place],
    ...(isValidWeight && weight > 1 ? { load_balancing_weight: weight } : {}),
  };
}

export function toEnvoyAddress(address: Address): JsonObject {
  return address.kind === "unix"
    ? { pipe: { path: address.path } }
    : { socket_address: { address: address.host, port_value: address.port } };
}

function isHostName(address: Address): boolean {
  if (address.kind === "unix") return false;
  return !ipaddr.IPv4.isValidFourPartDecimal(address.host) && !ipaddr.IPv6.isValid(address.host);
}

/** The `maxconn` that all nodes share, or null. Envoy has only one per-host limit for the whole cluster. */
function maxConnectionsOf(parts: readonly NodePart[], warn: Warn): number | null {
  const [first = 0, ...others] = new Set(parts.map(({ maxConnections }) => maxConnections));
  if (others.length > 0) warn("maxconn is ignored: Envoy needs the same value for all nodes of a cluster");
  return others.length === 0 && first > 0 ? first : null;
}
