/** Parses and builds the names of the agent's DNS zone. */
import { isIPv4, isIPv6 } from "node:net";
import ipaddr from "ipaddr.js";
import type { Services } from "../../common/model/services.js";
import type { ServiceRole } from "./known-services.js";

export const ZONE = "duck";
export const NAME_SERVER = `ns.${ZONE}`;
const SERVICES = `service.${ZONE}`;
/** The target of an SRV record must be a name, so every IP address has one. */
const ADDRESSES = `addr.${ZONE}`;

/** What a name in the zone stands for. */
export type NameTarget =
  | { readonly kind: "service"; readonly cluster: string; readonly role: ServiceRole | null }
  | { readonly kind: "address"; readonly ip: string }
  | { readonly kind: "apex" }
  | { readonly kind: "nameServer" }
  /** An empty non-terminal: it has no records, but names below it exist. */
  | { readonly kind: "parent" }
  /** NXDOMAIN. Resolvers conclude that no name below it exists either (RFC 8020). */
  | { readonly kind: "nothing" };

export function isInZone(name: string): boolean {
  return `.${name.toLowerCase()}`.endsWith(`.${ZONE}`);
}

/** Whether the meaning of a name depends on which clusters exist. */
export function isServiceName(name: string): boolean {
  return name.toLowerCase().endsWith(`.${SERVICES}`);
}

/** Names are case-insensitive, and some resolvers randomize the case. */
export function parseZoneName(name: string, services: Services): NameTarget {
  const lowerName = name.toLowerCase();
  if (lowerName === ZONE) return { kind: "apex" };
  if (lowerName === NAME_SERVER) return { kind: "nameServer" };
  if (lowerName === SERVICES || lowerName === ADDRESSES) return { kind: "parent" };
  if (isServiceName(lowerName))
    return serviceOf(lowerName.slice(0, -SERVICES.length - 1), clustersByLowerName(services));
  const ip = lowerName.endsWith(`.${ADDRESSES}`)
    ? addressOfLabel(lowerName.slice(0, -ADDRESSES.length - 1))
    : null;
  return ip === null ? { kind: "nothing" } : { kind: "address", ip };
}

function serviceOf(lowerName: string, clusters: ReadonlyMap<string, string>): NameTarget {
  // The forms of RFC 2782: _web._tcp.service.duck, and _http._tcp.web.service.duck.
  const [, first, rest] = /^_([^.]+)\._(?:tcp|udp)(?:\.(.+))?$/.exec(lowerName) ?? [];
  const service = findService(rest ?? first ?? lowerName, clusters);
  if (service !== null) return service;
  const [protocol, below] = /^_(?:tcp|udp)(?:\.(.+))?$/.exec(lowerName) ?? [];
  const isProtocol = protocol !== undefined && (below === undefined || findService(below, clusters) !== null);
  // A cluster may be called "a.b".
  const isParent = isProtocol || [...clusters.keys()].some((each) => each.endsWith(`.${lowerName}`));
  return { kind: isParent ? "parent" : "nothing" };
}

/** Reads `CLUSTER`, `primary.CLUSTER` or `replica.CLUSTER`. */
function findService(name: string, clusters: ReadonlyMap<string, string>): NameTarget | null {
  const cluster = clusters.get(name);
  if (cluster !== undefined) return { kind: "service", cluster, role: null };
  const [, role, rest] = /^(primary|replica)\.(.+)$/.exec(name) ?? [];
  const replicated = rest === undefined ? undefined : clusters.get(rest);
  return replicated === undefined
    ? null
    : { kind: "service", cluster: replicated, role: role as ServiceRole };
}

const clusterNameCache = new WeakMap<Services, ReadonlyMap<string, string>>();

/** Maps each cluster's lower-case name to its real name. Cached per snapshot. */
function clustersByLowerName(services: Services): ReadonlyMap<string, string> {
  const cached = clusterNameCache.get(services);
  if (cached !== undefined) return cached;
  const clusters = new Map([...services.keys()].sort().map((name) => [name.toLowerCase(), name]));
  clusterNameCache.set(services, clusters);
  return clusters;
}

/** `10.0.0.1` is `10-0-0-1.addr.duck`, `fd00::1` is `fd00-0-0-0-0-0-0-1.addr.duck`. */
export function nameOfAddress(ip: string): string {
  return `${ipaddr.parse(ip).toNormalizedString().replaceAll(/[.:]/g, "-")}.${ADDRESSES}`;
}

function addressOfLabel(label: string): string | null {
  // An address name is a single label. With dots, its parent names would not exist.
  if (label.includes(".")) return null;
  const [ipv4, ipv6] = [label.replaceAll("-", "."), label.replaceAll("-", ":")];
  if (isIPv4(ipv4)) return ipv4;
  // A DNS record cannot carry an IPv6 zone ID.
  return isIPv6(ipv6) && !ipv6.includes("%") ? ipaddr.parse(ipv6).toString() : null;
}
