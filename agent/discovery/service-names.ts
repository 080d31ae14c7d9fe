import { isIPv4, isIPv6 } from "node:net";
import ipaddr from "ipaddr.js";
import type { Services } from "../../common/model/services.js";
import type { Role } from "./known-services.js";

export const ZONE = "duck";
export const NAME_SERVER = `ns.${ZONE}`;
const SERVICES = `service.${ZONE}`;
/** The target of an SRV record must be a name, so every IP address has one. */
const ADDRESSES = `addr.${ZONE}`;

/** What a name in the zone stands for. */
export type Named =
  | { readonly kind: "service"; readonly cluster: string; readonly role: Role | null }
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
export function meaningOf(name: string, services: Services): Named {
  const asked = name.toLowerCase();
  if (asked === ZONE) return { kind: "apex" };
  if (asked === NAME_SERVER) return { kind: "nameServer" };
  if (asked === SERVICES || asked === ADDRESSES) return { kind: "parent" };
  if (isServiceName(asked)) return serviceOf(asked.slice(0, -SERVICES.length - 1), clustersOf(services));
  const ip = asked.endsWith(`.${ADDRESSES}`) ? addressOfLabel(asked.slice(0, -ADDRESSES.length - 1)) : null;
  return ip === null ? { kind: "nothing" } : { kind: "address", ip };
}

function serviceOf(asked: string, clusters: ReadonlyMap<string, string>): Named {
  // The forms of RFC 2782: _web._tcp.service.duck, and _http._tcp.web.service.duck.
  const [, first, rest] = /^_([^.]+)\._(?:tcp|udp)(?:\.(.+))?$/.exec(asked) ?? [];
  const service = findService(rest ?? first ?? asked, clusters);
  if (service !== null) return service;
  const [protocol, below] = /^_(?:tcp|udp)(?:\.(.+))?$/.exec(asked) ?? [];
  const isProtocol = protocol !== undefined && (below === undefined || findService(below, clusters) !== null);
  // A cluster may be called "a.b".
  const isParent = isProtocol || [...clusters.keys()].some((each) => each.endsWith(`.${asked}`));
  return { kind: isParent ? "parent" : "nothing" };
}

/** Reads `CLUSTER`, `primary.CLUSTER` or `replica.CLUSTER`. */
function findService(name: string, clusters: ReadonlyMap<string, string>): Named | null {
  const cluster = clusters.get(name);
  if (cluster !== undefined) return { kind: "service", cluster, role: null };
  const [, role, rest] = /^(primary|replica)\.(.+)$/.exec(name) ?? [];
  const replicated = rest === undefined ? undefined : clusters.get(rest);
  return replicated === undefined ? null : { kind: "service", cluster: replicated, role: role as Role };
}

const known = new WeakMap<Services, ReadonlyMap<string, string>>();

/** Key: the name in small letters. */
function clustersOf(services: Services): ReadonlyMap<string, string> {
  const before = known.get(services);
  if (before !== undefined) return before;
  const clusters = new Map([...services.keys()].sort().map((name) => [name.toLowerCase(), name]));
  known.set(services, clusters);
  return clusters;
}

/** `10.0.0.1` is `10-0-0-1.addr.duck`, `fd00::1` is `fd00-0-0-0-0-0-0-1.addr.duck`. */
export function nameOfAddress(ip: string): string {
  return `${ipaddr.parse(ip).toNormalizedString().replaceAll(/[.:]/g, "-")}.${ADDRESSES}`;
}

function addressOfLabel(label: string): string | null {
  // With dots it would be a name whose parents do not exist.
  if (label.includes(".")) return null;
  const [four, six] = [label.replaceAll("-", "."), label.replaceAll("-", ":")];
  if (isIPv4(four)) return four;
  // A record has no place for a zone.
  return isIPv6(six) && !six.includes("%") ? ipaddr.parse(six).toString() : null;
}
