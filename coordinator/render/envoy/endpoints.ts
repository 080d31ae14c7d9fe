import ipaddr from "ipaddr.js";

import type { BalancerConfig, JsonObject } from "../../../common/config/model.js";
import type { Address } from "../../../common/model/address.js";
import { attributeOf } from "../../../common/config/attribute-warnings.js";
import { PROXY_RULES } from "../../../common/config/proxy-rules.js";
import { booleanOf, integerOf } from "../attribute-values.js";
import { reachOf } from "../balancer-view.js";
import type { ClusterSlice, NodeSlice } from "../balancer-view.js";
import { partsOf } from "../node-parts.js";
import type { Found } from "../node-parts.js";
import { tagOf, upstreamSocket } from "./tls.js";
import type { UpstreamTlsContext } from "./tls.js";

/** The nodes of a cluster as Envoy takes them, and what they ask of their cluster. */
export type Endpoints = {
  /** A `ClusterLoadAssignment`. */
  readonly assignment: JsonObject;
  /** Some have names for addresses, which Envoy looks up itself. */
  readonly hasNames: boolean;
  /** Number of endpoints in the assignment. */
  readonly count: number;
  /** How nodes are spoken to, by their tags; null: in the clear. */
  readonly sockets: ReadonlyMap<string, JsonObject | null>;
  /** Connections that each of them takes; null: any number. */
  readonly maxConnections: number | null;
};

const HEALTH = { in: "HEALTHY", draining: "DRAINING", out: "UNHEALTHY" } as const;
const BEYOND_ENVOY = Object.keys(PROXY_RULES.envoy.attributes);
const WEIGHT_MAX = 65_535;

type Warn = (problem: string) => void;

/** A node as Envoy takes it, and what it asks of its cluster. */
type Part = {
  readonly addr: string;
  /** An `LbEndpoint`. */
  readonly endpoint: JsonObject;
  readonly isBackup: boolean;
  readonly hasName: boolean;
  readonly tag: string;
  readonly socket: JsonObject | null;
  readonly certificates: ReadonlySet<string>;
  /** 0: any number. */
  readonly maxConnections: number;
  /** Attributes that Envoy has nothing for. */
  readonly beyond: readonly string[];
};

/**
 * All nodes, also those that get no traffic: one that were left out would keep what it has in Envoy, and none at all
 * is what an outage looks like.
 * @param certificates Gets the files with certificates of Envoy's own.
 */
export function endpointsOf(
  cluster: ClusterSlice,
  { balancer, ...context }: UpstreamTlsContext & { readonly balancer: BalancerConfig },
  certificates: Set<string>,
  found: Found,
): Endpoints {
  const parts = partsOf(
    cluster,
    { balancer, variant: JSON.stringify(context), make: (...node) => partOf(context, ...node) },
    found,
  );
  const warn = (problem: string): void => void found.warnings.push(`cluster "${cluster.name}": ${problem}`);
  const sockets = new Map<string, JsonObject | null>();
  const beyond = new Set<string>();
  for (const part of parts) {
    sockets.set(part.tag, part.socket);
    for (const file of part.certificates) certificates.add(file);
    for (const name of part.beyond) {
      if (!beyond.has(name)) warn(`attribute "${name}" of ${part.addr} is ignored: Envoy has no equivalent`);
      beyond.add(name);
    }
  }
  const endpointIn = ({ endpoint, tag }: Part): JsonObject =>
    sockets.size > 1
      ? { ...endpoint, metadata: { filter_metadata: { "envoy.transport_socket_match": { tag } } } }
      : endpoint;
  const [serving, backups] = [false, true].map((isBackup) =>
    parts.filter((part) => part.isBackup === isBackup).map(endpointIn),
  ) as [JsonObject[], JsonObject[]];
  // As HAProxy does, one backup after the other: several that take writes would each have a part of them.
  const ranked = backups.slice(0, BACKUP_RANKS).map((backup) => [backup]);
  const rest = backups.slice(BACKUP_RANKS);
  // Priorities begin at 0 and have no holes: backups alone are none.
  const groups = [serving, ...ranked, rest].filter((group) => group.length > 0);
  return {
    assignment: {
      cluster_name: cluster.name,
      endpoints: groups.map((endpoints, priority) => ({
        ...(priority === 0 ? {} : { priority }),
        // gRPC's own clients leave out what is nowhere, or weighs nothing.
        ...(context.isHttp2 ? { locality: {}, load_balancing_weight: 1 } : {}),
        lb_endpoints: endpoints,
      })),
      // By itself Envoy asks backups for help as soon as some of the others are gone.
      ...(groups.length > 1 ? { policy: { overprovisioning_factor: ONE_IS_ENOUGH } } : {}),
    },
    hasNames: parts.some(({ hasName }) => hasName),
    count: parts.length,
    sockets,
    maxConnections: maxConnectionsOf(parts, warn),
  };
}

function partOf(context: UpstreamTlsContext, node: NodeSlice, address: Address, warn: Warn): Part | null {
  const { addr, attributes } = node;
  const reach = reachOf(node, address);
  const hasName = isName(reach);
  if (address.kind === "tcp" && address.host.includes("%")) {
    warn("Envoy does not support IPv6 zones, so the node is omitted; use an address without %");
    return null;
  }
  // Nobody has found it yet, and a name that Envoy has to look up makes another cluster of it.
  if (hasName && node.place === "out") return null;
  const certificates = new Set<string>();
  const socket = upstreamSocket(attributes, address, context, certificates);
  return {
    addr,
    hasName,
    socket,
    certificates,
    endpoint: endpointOf(node, reach, warn),
    isBackup: booleanOf(attributes["backup"] ?? false) === true,
    tag: tagOf(socket),
    maxConnections: integerOf(attributeOf(attributes, "maxconn") ?? 0) ?? 0,
    beyond: BEYOND_ENVOY.filter((name) => (attributeOf(attributes, name) ?? false) !== false),
  };
}

/** Envoy knows priorities up to 128. */
const BACKUP_RANKS = 127;

/** Percent: one healthy node of ten thousand counts as all of them. */
const ONE_IS_ENOUGH = 1_000_000;

function endpointOf({ attributes, place }: NodeSlice, address: Address, warn: Warn): JsonObject {
  const weight = integerOf(attributes["weight"] ?? 1);
  const isWeight = weight !== null && weight >= 0 && weight <= WEIGHT_MAX;
  if (!isWeight) {
    const value = JSON.stringify(attributes["weight"]);
    warn(`attribute "weight" is ignored: got ${value}, expected an integer from 0 to ${WEIGHT_MAX}`);
  }
  // Weight 0 is HAProxy's word for: finish what you have, take nothing new. Envoy refuses the number.
  const isDrained = weight === 0 && place === "in";
  return {
    endpoint: { address: addressOf(address) },
    health_status: isDrained ? HEALTH.draining : HEALTH[place],
    ...(isWeight && weight > 1 ? { load_balancing_weight: weight } : {}),
  };
}

export function addressOf(address: Address): JsonObject {
  return address.kind === "unix"
    ? { pipe: { path: address.path } }
    : { socket_address: { address: address.host, port_value: address.port } };
}

function isName(address: Address): boolean {
  if (address.kind === "unix") return false;
  return !ipaddr.IPv4.isValidFourPartDecimal(address.host) && !ipaddr.IPv6.isValid(address.host);
}

/** Envoy has one limit for each node of a cluster, and the same for all. */
function maxConnectionsOf(parts: readonly Part[], warn: Warn): number | null {
  const [first = 0, ...others] = new Set(parts.map(({ maxConnections }) => maxConnections));
  if (others.length > 0) warn("maxconn is ignored: Envoy needs the same value for all nodes of a cluster");
  return others.length === 0 && first > 0 ? first : null;
}
