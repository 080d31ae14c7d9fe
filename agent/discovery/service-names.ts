import { isIPv4, isIPv6 } from "node:net";
import ipaddr from "ipaddr.js";
import type { Services } from "../../common/model/services.js";
import type { Role } from "./known-services.js";

/** Below it all names are ours. */
export const ZONE = "duck";
const SERVICES = `service.${ZONE}`;
/** SRV records lead to names, never to addresses: so each address has one. */
const ADDRESSES = `addr.${ZONE}`;

/** What a name means. */
export type Named =
  | { readonly kind: "service"; readonly cluster: string; readonly role: Role | null }
  | { readonly kind: "address"; readonly ip: string }
  /** Others end with it. */
  | { readonly kind: "parent" }
  | { readonly kind: "nothing" }
  /** Somebody else answers for it. */
  | { readonly kind: "foreign" };

/** Capitals mean nothing in names: some resolvers send them at random. */
export function meaningOf(name: string, services: Services): Named {
  const asked = name.toLowerCase();
  if (asked !== ZONE && !asked.endsWith(`.${ZONE}`)) return { kind: "foreign" };
  if (asked === ZONE || asked === SERVICES || asked === ADDRESSES) return { kind: "parent" };
  if (asked.endsWith(`.${ADDRESSES}`)) {
    const ip = addressOfLabel(asked.slice(0, -ADDRESSES.length - 1));
    return ip === null ? { kind: "nothing" } : { kind: "address", ip };
  }
  if (!asked.endsWith(`.${SERVICES}`)) return { kind: "nothing" };
  return serviceOf(asked.slice(0, -SERVICES.length - 1), services);
}

function serviceOf(asked: string, services: Services): Named {
  const clusters = clustersOf(services);
  // As RFC 2782 has them: _web._tcp.service.duck, and _http._tcp.web.service.duck.
  const [, first, rest] = /^_([^.]+)\._(?:tcp|udp)(?:\.(.+))?$/.exec(asked) ?? [];
  const name = rest ?? first ?? asked;
  const cluster = clusters.get(name);
  if (cluster !== undefined) return { kind: "service", cluster, role: null };
  const [, role, led] = /^(primary|replica)\.(.+)$/.exec(name) ?? [];
  const replicated = led === undefined ? undefined : clusters.get(led);
  if (replicated !== undefined) return { kind: "service", cluster: replicated, role: role as Role };
  // A cluster may be called "a.b".
  const isParent = [...clusters.keys()].some((each) => each.endsWith(`.${name}`));
  return { kind: isParent ? "parent" : "nothing" };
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
  const [four, six] = [label.replaceAll("-", "."), label.replaceAll("-", ":")];
  if (isIPv4(four)) return four;
  // A record has no place for a zone.
  return isIPv6(six) && !six.includes("%") ? ipaddr.parse(six).toString() : null;
}
