import { parseAlgorithm } from "../../../common/config/algorithm.js";
import type { HashKey } from "../../../common/config/algorithm.js";
import type { BalancerConfig } from "../../../common/config/model.js";
import { protocolOf } from "../../../common/config/protocol.js";
import type { Protocol } from "../../../common/config/protocol.js";
import { reachOf } from "../balancer-view.js";
import type { ClusterSlice } from "../balancer-view.js";
import { partsOf } from "../node-parts.js";
import type { Found } from "../node-parts.js";
import { isBackup, serverLine } from "./server-line.js";
import { beside, indented } from "./lines.js";

/** A cluster as nginx has it. */
export type Upstream = {
  readonly name: string;
  readonly protocol: Protocol;
  /** Directive of the algorithm; null: in turns. */
  readonly method: string | null;
  readonly servers: readonly string[];
};

/** nginx refuses an upstream without servers, and the whole file with it; nobody listens here, and nobody is asked. */
const NOBODY = "server 127.0.0.1:1 down; # no nodes";

export function upstreamOf(balancer: BalancerConfig, cluster: ClusterSlice, found: Found): Upstream {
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
  const servers = partsOf(
    cluster,
    {
      balancer,
      variant: `${mayBackUp} ${next}`,
      make: (node, address, warn) => {
        const reach = reachOf(node, address);
        if (reach.kind === "unix" || !reach.host.includes("%")) return serverLine(node, reach, backups, warn);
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

/** All workers share what they know of a server: only then `max_conns` means what it says. */
function zoneOf({ name, servers }: Upstream): string {
  // A server takes half a kilobyte. Powers of two, so that a node more seldom changes the line.
  const kilobytes = 2 ** Math.ceil(Math.log2(Math.max(64, servers.length)));
  return `zone ${name} ${kilobytes}k;`;
}

export function upstreamBlock(upstream: Upstream, { backendOptions }: BalancerConfig): readonly string[] {
  const { name, protocol, method, servers } = upstream;
  // Shorter than the five seconds after which many servers close an idle connection, with a request under way to it.
  const kept = protocol === "tcp" ? [] : ["keepalive 32;", "keepalive_timeout 4s;"];
  // nginx wants a method before the servers, and what keeps connections after it.
  return [
    `upstream ${name} {`,
    ...indented([
      ...beside(backendOptions, [zoneOf(upstream), ...(method === null ? [] : [method])]),
      ...backendOptions,
      ...servers,
      ...beside(backendOptions, kept),
    ]),
    "}",
  ];
}
