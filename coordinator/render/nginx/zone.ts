import { directivesOf } from "../../../common/config/proxies/nginx-directives.js";
import type { BalancerView } from "../balancer-view.js";
import { userLinesOf } from "../user-lines.js";
import type { Upstream } from "./upstream.js";

/**
 * nginx needs at least 8 memory pages in a zone, one for its header and one for each allocation size in use. These are
 * 12 pages of 64 KiB, the largest page size of arm64 and ppc64le. Source: ngx_slab.c.
 */
const BASE_KIB = 768;
/**
 * An address takes about 1 KiB, and its TLS session up to 4 KiB; a host name may have several addresses. Pages that nginx
 * does not touch use no memory. Source: ngx_http_upstream_zone_module.c.
 */
const SERVER_KIB = 8;

/** Gives each upstream its `zone` line. With a zone all workers share a server's state, so that `max_conns` is exact. */
export function withZones(view: BalancerView, upstreams: readonly Upstream[]): readonly Upstream[] {
  if (view.hasLegacySettings)
    return upstreams.map((each) => withZone(each, each.name, Math.max(64, each.servers.length)));
  // Caches, limits and upstreams share one namespace of zones, and we see only some of the user's lines.
  const directives = directivesOf(userLinesOf(view.balancer));
  const areAllZonesKnown = view.balancer.mode === "file" && !directives.some(([name]) => name === "include");
  const taken = new Set(directives.flatMap(zonesOf));
  return upstreams.map((upstream) => {
    const { name, protocol, servers } = upstream;
    // The user's directives end a zone's name at ":", so they cannot choose this one.
    const qualified = `clusterduck:${protocol === "tcp" ? "stream" : "http"}:${name}`;
    const zone = areAllZonesKnown && !taken.has(name) ? name : qualified;
    taken.add(zone);
    return withZone(upstream, zone, BASE_KIB + SERVER_KIB * servers.length);
  });
}

function zonesOf([directive, ...values]: readonly string[]): readonly string[] {
  if (directive === "zone") return values.slice(0, 1);
  return values.flatMap((value) => /^(?:(?:keys_)?zone=|shared:)([^:]+)/.exec(value)?.[1] ?? []);
}

/** Rounds the size up to a power of two, so that one more node seldom changes the line. */
function withZone(upstream: Upstream, name: string, sizeKib: number): Upstream {
  return { ...upstream, zone: `zone ${name} ${2 ** Math.ceil(Math.log2(sizeKib))}k;` };
}
