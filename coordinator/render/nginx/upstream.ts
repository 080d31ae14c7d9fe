import { parseAlgorithm } from "../../../common/config/proxies/algorithm.js";
import type { HashKey } from "../../../common/config/proxies/algorithm.js";
import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { protocolOf } from "../../../common/config/proxies/protocol.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import { resolvedAddressOf } from "../../../common/model/address.js";
import { MAY_RETURN_COMMENT } from "../../../common/config/proxies/lines/may-return.js";
import { allowsTraffic, integerOf } from "../attribute-values.js";
import { userLinesOf, type BalancerView, type ClusterSlice, type NodeSlice } from "../balancer-view.js";
import { renderNodes } from "../render-nodes.js";
import type { RenderNotes } from "../render-nodes.js";
import { LINE_BYTES_MAX, isBackup, nginxServerLine } from "./server-line.js";
import { checkComments, withPassiveChecks } from "./skipping.js";
import { unlessSet, indented } from "./lines.js";

/** A cluster as an nginx `upstream` block. */
export type Upstream = {
  readonly name: string;
  readonly protocol: Protocol;
  /** The load balancing directive. Null for round robin. */
  readonly method: string | null;
  readonly servers: readonly string[];
  /** Comments for the applier, which precede the servers. */
  readonly checks: readonly string[];
  /** See `ClusterSlice`. */
  readonly patienceMs?: number | undefined;
  /** Directive that `withZones` adds once all names are final. */
  readonly zone?: string;
};

/** A placeholder that gets no traffic, because nginx rejects a file with an empty upstream. */
const PLACEHOLDER_SERVER = "server 127.0.0.1:1 down; # no nodes";

export function upstreamOf(view: BalancerView, cluster: ClusterSlice, notes: RenderNotes): Upstream {
  const { balancer, hasLegacySettings = false } = view;
  const protocol = protocolOf(balancer, cluster.type);
  const method = methodOf(balancer.algorithm, protocol);
  if (method === undefined)
    notes.warnings.push(
      `cluster "${cluster.name}": algorithm ${balancer.algorithm} requires HTTP; using round robin instead`,
    );
  // nginx rejects `backup` with these methods, and in an upstream that has only backups.
  const allowsBackups = !/^(hash|random)/.test(method ?? "") && !cluster.nodes.every(isBackup);
  const active =
    cluster.nodes.find(
      (node) =>
        isBackup(node) && node.place === "in" && (view.hasLegacyAttributes ?? allowsTraffic(node.attributes)),
    )?.addr ?? null;
  const backups = { isAllowed: allowsBackups, active };
  const isHashRing = [method ?? "", ...balancer.backendOptions].some((line) => /\sconsistent\s*;/.test(line));
  const divisor = isHashRing && !hasLegacySettings ? weightDivisorOf(cluster.nodes) : 1;
  const lines = renderNodes(
    cluster,
    {
      balancer,
      variant: `${allowsBackups} ${active} ${divisor} ${hasLegacySettings}`,
      make: (node, address, warn) => {
        const target = resolvedAddressOf(node, address);
        if (target.kind === "unix" || !target.host.includes("%")) {
          const line = nginxServerLine(withWeightDivided(node, divisor), target, backups, warn);
          return hasLegacySettings
            ? line
            : withShortComment(line) + (node.mayReturn ? MAY_RETURN_COMMENT : "");
        }
        warn("nginx does not support IPv6 zones, so the node is omitted; use an address without %");
        return null;
      },
    },
    notes,
  );
  const servers = allowsBackups ? withPassiveChecks(lines, cluster, balancer, protocol) : lines;
  return {
    name: cluster.name,
    checks: checkComments(cluster, balancer),
    protocol,
    method: method ?? null,
    patienceMs: cluster.patienceMs,
    servers: servers.length === 0 ? [PLACEHOLDER_SERVER] : servers,
  };
}

/** A consistent hash has 160 points per unit of weight. At this total, they take 80 MiB. */
const RING_WEIGHT_MAX = 32_768;
const WEIGHT_MAX = 65_535;

/** The divisor that keeps the total weight near the limit. A power of two, so that one more node seldom changes it. */
function weightDivisorOf(nodes: readonly NodeSlice[]): number {
  const total = nodes.reduce((sum, node) => sum + weightOf(node), 0);
  return 2 ** Math.ceil(Math.log2(Math.max(1, total / RING_WEIGHT_MAX)));
}

function withWeightDivided(node: NodeSlice, divisor: number): NodeSlice {
  const weight = weightOf(node);
  if (divisor === 1 || weight <= 1) return node;
  return { ...node, attributes: { ...node.attributes, weight: Math.ceil(weight / divisor) } };
}

/** The node's weight, or 1 if it is invalid and `nginxServerLine` ignores it. */
function weightOf({ attributes }: NodeSlice): number {
  const weight = integerOf(attributes["weight"] ?? 1) ?? 1;
  return weight >= 0 && weight <= WEIGHT_MAX ? weight : 1;
}

function withShortComment(line: string): string {
  return Buffer.from(line).toString("utf8", 0, LINE_BYTES_MAX);
}

/** The load balancing directive. Null for round robin; undefined for a hash of HTTP data in a TCP upstream. */
function methodOf(text: string, protocol: Protocol): string | null | undefined {
  const algorithm = parseAlgorithm(text) ?? { kind: "roundrobin" };
  switch (algorithm.kind) {
    case "roundrobin":
      return null;
    case "leastconn":
      return "least_conn;";
    case "random":
      return "random two least_conn;";
    case "hash":
      if (protocol === "tcp" && algorithm.key.kind !== "source") return undefined;
      return `hash ${variableOf(algorithm.key)} consistent;`;
  }
}

function variableOf(key: HashKey): string {
  switch (key.kind) {
    case "source":
      return "$remote_addr";
    case "path":
      return "$uri";
    case "parameter":
      return `$arg_${key.name}`;
    case "header":
      return `$http_${key.name.toLowerCase().replaceAll("-", "_")}`;
  }
}

export function upstreamBlock(upstream: Upstream, { backendOptions }: BalancerConfig): readonly string[] {
  const { name, protocol, method, zone, checks, servers } = upstream;
  // Many servers close idle connections after 5 s. Closing first avoids a race with a new request.
  const keepalive = protocol === "tcp" ? [] : ["keepalive 32;", "keepalive_timeout 4s;"];
  // nginx needs the method before the servers, and `keepalive` after the method.
  return [
    `upstream ${name} {`,
    ...indented([
      ...unlessSet(backendOptions, [zone ?? [], method ?? []].flat()),
      ...backendOptions,
      ...checks,
      ...servers,
      ...unlessSet(backendOptions, keepalive),
    ]),
    "}",
  ];
}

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
