import { parseAlgorithm } from "../../../common/config/algorithm.js";
import type { HashKey } from "../../../common/config/algorithm.js";
import type { BalancerConfig } from "../../../common/config/model.js";
import { protocolOf } from "../../../common/config/protocol.js";
import type { Protocol } from "../../../common/config/protocol.js";
import { integerOf } from "../attribute-values.js";
import { reachOf } from "../balancer-view.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../balancer-view.js";
import { renderNodes } from "../render-nodes.js";
import type { RenderNotes } from "../render-nodes.js";
import { isBackup, serverLine } from "./server-line.js";
import { beside, indented } from "./lines.js";

/** A cluster as nginx has it. */
export type Upstream = {
  readonly name: string;
  readonly protocol: Protocol;
  /** Directive of the algorithm; null: in turns. */
  readonly method: string | null;
  readonly servers: readonly string[];
  /** Directive that `withZones` adds once all names are final. */
  readonly zone?: string;
};

/** nginx refuses an upstream without servers, and the whole file with it; nobody listens here, and nobody is asked. */
const NOBODY = "server 127.0.0.1:1 down; # no nodes";

export function upstreamOf(view: BalancerView, cluster: ClusterSlice, found: RenderNotes): Upstream {
  const { balancer, hasLegacySettings = false } = view;
  const protocol = protocolOf(balancer, cluster.type);
  const method = methodOf(balancer.algorithm, protocol);
  if (method === undefined)
    found.warnings.push(
      `cluster "${cluster.name}": algorithm ${balancer.algorithm} requires HTTP; using round robin instead`,
    );
  // nginx refuses backups beside these, and where it has nothing else.
  const mayBackUp = !/^(hash|random)/.test(method ?? "") && !cluster.nodes.every(isBackup);
  const next = cluster.nodes.find((node) => isBackup(node) && node.place === "in")?.addr ?? null;
  const backups = { mayBe: mayBackUp, next };
  const isRing = [method ?? "", ...balancer.backendOptions].some((line) => /\sconsistent\s*;/.test(line));
  const divisor = isRing && !hasLegacySettings ? weightDivisorOf(cluster.nodes) : 1;
  const servers = renderNodes(
    cluster,
    {
      balancer,
      variant: `${mayBackUp} ${next} ${divisor} ${hasLegacySettings}`,
      make: (node, address, warn) => {
        const reach = reachOf(node, address);
        if (reach.kind === "unix" || !reach.host.includes("%")) {
          const line = serverLine(withWeightDivided(node, divisor), reach, backups, warn);
          return hasLegacySettings ? line : withShortComment(line);
        }
        warn("nginx does not support IPv6 zones, so the node is omitted; use an address without %");
        return null;
      },
    },
    found,
  );
  return {
    name: cluster.name,
    protocol,
    method: method ?? null,
    servers: servers.length === 0 ? [NOBODY] : servers,
  };
}

/** A consistent hash has 160 points per unit of weight. At this total, they take 80 MiB. */
const RING_WEIGHT_MAX = 32_768;
const WEIGHT_MAX = 65_535;

/** A power of two, so that one more node seldom changes the other nodes' weights. */
function weightDivisorOf(nodes: readonly NodeSlice[]): number {
  const total = nodes.reduce((sum, node) => sum + weightOf(node), 0);
  return 2 ** Math.ceil(Math.log2(Math.max(1, total / RING_WEIGHT_MAX)));
}

function withWeightDivided(node: NodeSlice, divisor: number): NodeSlice {
  const weight = weightOf(node);
  if (divisor === 1 || weight <= 1) return node;
  return { ...node, attributes: { ...node.attributes, weight: Math.ceil(weight / divisor) } };
}

/** 1 for a value that `serverLine` ignores. */
function weightOf({ attributes }: NodeSlice): number {
  const weight = integerOf(attributes["weight"] ?? 1) ?? 1;
  return weight >= 0 && weight <= WEIGHT_MAX ? weight : 1;
}

/** nginx refuses a comment that does not fit its read buffer of 4,096 bytes. */
const LINE_BYTES_MAX = 4_000;

function withShortComment(line: string): string {
  return Buffer.from(line).toString("utf8", 0, LINE_BYTES_MAX);
}

/** Undefined where the algorithm looks into requests and there are none. */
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
  const { name, protocol, method, zone, servers } = upstream;
  // Shorter than the five seconds after which many servers close an idle connection, with a request under way to it.
  const kept = protocol === "tcp" ? [] : ["keepalive 32;", "keepalive_timeout 4s;"];
  // nginx wants a method before the servers, and what keeps connections after it.
  return [
    `upstream ${name} {`,
    ...indented([
      ...beside(backendOptions, [zone ?? [], method ?? []].flat()),
      ...backendOptions,
      ...servers,
      ...beside(backendOptions, kept),
    ]),
    "}",
  ];
}
