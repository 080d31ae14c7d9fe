/** Parses and builds the names of the agent's DNS zones. They have the same names under different domains. */
import { isIPv4, isIPv6 } from "node:net";
import ipaddr from "ipaddr.js";
import { memoizeByObject } from "../../../common/memoize.js";
import type { ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import type { ServiceRole } from "./known-services.js";

export type Domain = "duck" | "consul";

type ServiceTarget = {
  readonly kind: "service";
  readonly cluster: string;
  readonly role: ServiceRole | null;
  /** In lower case. */
  readonly tag: string | null;
};

/** What a name in a zone stands for. */
export type NameTarget =
  | ServiceTarget
  | { readonly kind: "address"; readonly ip: string }
  | { readonly kind: "apex" }
  | { readonly kind: "nameServer" }
  /** An empty non-terminal: it has no records, but names below it exist. */
  | { readonly kind: "parent" }
  /** NXDOMAIN. Resolvers conclude that no name below it exists either (RFC 8020). */
  | { readonly kind: "nothing" }
  /** The meaning depends on which clusters exist, and no services have been received yet. */
  | { readonly kind: "unknown" };

const PARENT = { kind: "parent" } as const;
const NOTHING = { kind: "nothing" } as const;

/** Null for a name outside the agent's zones. */
export function domainOf(name: string, hasConsulDomain: boolean): Domain | null {
  const last = name.slice(name.lastIndexOf(".") + 1).toLowerCase();
  return last === "duck" || (last === "consul" && hasConsulDomain) ? last : null;
}

/**
 * Reads a name for which `domainOf` gives a domain. Names are case-insensitive, and some resolvers randomize the case.
 * @param services Null if none have been received yet.
 */
export function parseZoneName(name: string, datacenter: string, services: Services | null): NameTarget {
  const labels = name.toLowerCase().split(".").slice(0, -1);
  if (labels.length === 0) return { kind: "apex" };
  if (labels.length === 1 && labels[0] === "ns") return { kind: "nameServer" };
  const target = parseLabels(labels, services);
  return target.kind === "nothing" && labels.at(-1) === datacenter
    ? parseLabels(labels.slice(0, -1), services)
    : target;
}

/** @param labels Without the datacenter and the domain. */
function parseLabels(labels: readonly string[], services: Services | null): NameTarget {
  const last = labels.at(-1);
  const below = labels.slice(0, -1).join(".");
  if (last === undefined || (below === "" && (last === "service" || last === "addr"))) return PARENT;
  if (last === "addr") {
    const ip = addressOfLabel(below);
    return ip === null ? NOTHING : { kind: "address", ip };
  }
  // Consul lets the form of RFC 2782 omit the label "service".
  const isShortForm = labels.length <= 2 && labels.every((label) => label.startsWith("_"));
  if (last !== "service" && !isShortForm) return NOTHING;
  return services === null
    ? { kind: "unknown" }
    : serviceOf(isShortForm ? labels.join(".") : below, services);
}

function serviceOf(name: string, services: Services): NameTarget {
  // The forms of RFC 2782: _web._tcp.service.duck, and _http._tcp.web.service.duck.
  const [, first, rest] = /^_([^.]+)\._(?:tcp|udp)(?:\.(.+))?$/.exec(name) ?? [];
  // Consul's form has a tag in place of the protocol: _web._v2.service.consul.
  const [, cluster, tag] = /^_([^.]+)\._([^.]+)$/.exec(name) ?? [];
  const service =
    findService(rest ?? first ?? name, services) ??
    (cluster === undefined || tag === undefined ? null : findTagged(cluster, tag, services));
  return service ?? (isParent(name, services) ? PARENT : NOTHING);
}

/** Reads `CLUSTER` or `TAG.CLUSTER`. Both may contain dots, and the longest cluster name wins. */
function findService(name: string, services: Services): ServiceTarget | null {
  const cluster = clustersByLowerName(services).get(name);
  if (cluster !== undefined) return { kind: "service", cluster, role: null, tag: null };
  for (const [tag, rest] of splitsOf(name)) {
    const service = findTagged(rest, tag, services);
    if (service !== null) return service;
  }
  return null;
}

/** The names of the roles always exist. The name of another tag exists while a node with that tag may get traffic. */
function findTagged(lowerName: string, tag: string, services: Services): ServiceTarget | null {
  const cluster = clustersByLowerName(services).get(lowerName);
  if (cluster === undefined) return null;
  if (tag === "primary" || tag === "replica") return { kind: "service", cluster, role: tag, tag: null };
  return tagsIn(services.get(cluster)).has(tag) ? { kind: "service", cluster, role: null, tag } : null;
}

function isParent(name: string, services: Services): boolean {
  const [protocol, below] = /^_(?:tcp|udp)(?:\.(.+))?$/.exec(name) ?? [];
  if (protocol !== undefined && (below === undefined || findService(below, services) !== null)) return true;
  const clusters = clustersByLowerName(services);
  const [, tag] = /^_([^.]+)$/.exec(name) ?? [];
  const names = [...clusters.keys()];
  if (tag !== undefined && names.some((each) => findTagged(each, tag, services) !== null)) return true;
  // A cluster may be called "a.b", and a tag "v1.2".
  if (names.some((each) => each.endsWith(`.${name}`))) return true;
  return splitsOf(name).some(([end, cluster]) =>
    [...tagsIn(services.get(clusters.get(cluster) ?? ""))].some((each) => each.endsWith(`.${end}`)),
  );
}

/** `a.b.c` gives `a`, `b.c` and then `a.b`, `c`. */
function splitsOf(name: string): readonly (readonly [string, string])[] {
  return [...name.matchAll(/\./g)].map(({ index }) => [name.slice(0, index), name.slice(index + 1)]);
}

const tagsOfNodes = memoizeByObject(
  (nodes: ServiceNodes) => new Set([...nodes.values()].flatMap((node) => node.tags ?? [])),
);

function tagsIn(nodes: ServiceNodes | undefined): ReadonlySet<string> {
  return nodes === undefined ? new Set() : tagsOfNodes(nodes);
}

/** Maps each cluster's lower-case name to its real name. */
const clustersByLowerName = memoizeByObject(
  (services: Services) => new Map([...services.keys()].sort().map((name) => [name.toLowerCase(), name])),
);

/**
 * The target of an SRV record must be a name, so every IP address has one: `10.0.0.1` is `10-0-0-1.addr.duck`, and
 * `fd00::1` is `fd00-0-0-0-0-0-0-1.addr.duck`.
 */
export function nameOfAddress(ip: string, domain: Domain): string {
  return `${ipaddr.parse(ip).toNormalizedString().replaceAll(/[.:]/g, "-")}.addr.${domain}`;
}

function addressOfLabel(label: string): string | null {
  // An address name is a single label. With dots, its parent names would not exist.
  if (label.includes(".")) return null;
  const [ipv4, ipv6] = [label.replaceAll("-", "."), label.replaceAll("-", ":")];
  if (isIPv4(ipv4)) return ipv4;
  // A DNS record cannot carry an IPv6 zone ID.
  return isIPv6(ipv6) && !ipv6.includes("%") ? ipaddr.parse(ipv6).toString() : null;
}
