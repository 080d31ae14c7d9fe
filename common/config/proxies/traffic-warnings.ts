/** Warns where a load balancer's settings make it treat traffic differently from the other types of proxy. */
import { alpnOf, sharedAlpnOf } from "./alpn.js";
import { isPlainHttpCheck } from "../checks/plain-request.js";
import { CLUSTER_TYPES, isRoleCheck } from "../cluster-types.js";
import type { ReplicatedConfig } from "../model.js";
import type { ClusterConfig } from "../schema/cluster.js";
import { directivesOf } from "./lines/nginx-directives.js";
import { hasInclude } from "./lines/nginx-overrides.js";
import { PROXY_RULES } from "./proxy-rules.js";
import { isTlsBind } from "./route-table.js";
import { trafficPathsOf } from "./traffic-paths.js";
import type { TrafficPath } from "./traffic-paths.js";

const RULES = [
  keptConnections,
  frontendAlpn,
  nodeProtocol,
  routedRewrite,
  includedHeaders,
  includeWithNodeTls,
];

export function trafficWarnings(config: ReplicatedConfig): readonly string[] {
  const warnings = trafficPathsOf(config).flatMap((path) =>
    RULES.flatMap((rule) => rule(path) ?? []).map(
      (warning) => `load balancer ${path.balancer.name}: frontend ${path.frontendName}: ${warning}`,
    ),
  );
  return [...new Set(warnings)];
}

/** Envoy closes TCP connections only when its own health check fails, never because of an endpoint update. */
function keptConnections({ balancer, frontend, cluster, protocol }: TrafficPath): string | null {
  if (balancer.type !== "envoy" || protocol !== "tcp") return null;
  const { speaksResp } = CLUSTER_TYPES[cluster.type];
  // The Redis proxy chooses a node for each command.
  if (speaksResp && balancer.envoy?.lbPolicy != null) return null;
  const role = frontend.role ?? cluster.checks.map(({ options }) => options["require_role"]).find(Boolean);
  const seesDemotion =
    speaksResp ||
    (isPlainHttpCheck(cluster.checks.find(isRoleCheck)) && nodeWith(cluster, "ssl") === undefined);
  if (role === "primary" && seesDemotion) return null;
  const example =
    role === "primary" ? "a demoted primary" : role === "replica" ? "a lagging replica" : "a disabled node";
  return `Envoy does not close open connections to a node that leaves rotation, such as ${example}; limit the lifetime of connections in the clients' pools, or use HAProxy or nginx`;
}

function frontendAlpn({ balancer, frontend, cluster: { type }, protocol }: TrafficPath): string | null {
  if (balancer.type === "nginx" && protocol === "tcp" && sharedAlpnOf(frontend.bind, type) === null)
    return '"alpn" is ignored, because nginx needs the same value on all TLS binds in TCP mode; use one frontend for each value';
  const followsBind = balancer.type === "haproxy" || protocol === "tcp";
  if (!followsBind || CLUSTER_TYPES[type].protocol !== "grpc") return null;
  const wrong = frontend.bind.find(
    (text) => isTlsBind(text) && !text.startsWith("quic") && !alpnOf(text, type).includes("h2"),
  );
  return wrong === undefined
    ? null
    : `bind "${wrong}" does not offer HTTP/2, so gRPC clients cannot connect; use "alpn h2"`;
}

function nodeProtocol({ balancer: { type }, cluster, protocol }: TrafficPath): string | null {
  if ((type !== "nginx" && type !== "envoy") || protocol === "grpc") return null;
  const addr = nodeWith(cluster, "alpn") ?? nodeWith(cluster, "proto");
  if (addr === undefined) return null;
  return `${PROXY_RULES[type].title} ignores the attributes "alpn" and "proto", such as those of ${addr}; for HTTP/2 to the nodes, use a cluster of type grpc, or HAProxy`;
}

/** These match only the action, because the rest of a line may hold a secret. */
const REWRITES = [
  ["path", /^\s*http-request\s+((set|replace)-(pathq?|uri)|normalize-uri)(?=\s)/],
  [
    "host",
    /^\s*http-request\s+((set|replace)-uri|((set|add|del|replace)-header|replace-value)\s+["']?host["']?)(?=\s|$)/i,
  ],
] as const;

/** In a hand-written file, and below feature level `alignedProtocols`, HAProxy routes the rewritten request. */
function routedRewrite({ balancer, frontend: { options, routes = [] } }: TrafficPath): string | null {
  if (balancer.type !== "haproxy") return null;
  for (const [part, pattern] of REWRITES) {
    const action = options.map((line) => pattern.exec(line)?.[0].trim()).find(Boolean);
    if (action !== undefined && routes.some((route) => route[part] !== undefined))
      return `"${action}" does not change the route, which is chosen by the ${part} that the client sent; check that your routes and deny rules match that ${part}`;
  }
  return null;
}

/** A `server` block that sets any header inherits none, and each generated one does. */
function includedHeaders({ balancer, frontend, protocol }: TrafficPath): string | null {
  if (balancer.type !== "nginx" || protocol === "tcp") return null;
  const includesOf = (lines: readonly string[]): readonly string[] =>
    directivesOf(lines, 0)
      .filter(([name]) => name === "include")
      .map((words) => words.join(" "));
  const repeated = includesOf(frontend.options);
  const line = includesOf(balancer.defaultsOptions).find(
    (each) => hasInclude([each]) && !repeated.includes(each),
  );
  if (line === undefined) return null;
  return `"${line}" in defaults cannot set request headers such as Host for this frontend; if the file sets any, move the line to the frontend's options`;
}

function includeWithNodeTls({ balancer, frontend, cluster, protocol }: TrafficPath): string | null {
  if (balancer.type !== "nginx" || protocol === "tcp" || !hasInclude(frontend.options)) return null;
  const addr = nodeWith(cluster, "ssl");
  if (addr === undefined) return null;
  return `attribute "ssl" of ${addr} is ignored, because the frontend has an "include", so nginx connects without TLS; put the file's lines into options, or configure TLS in your own location`;
}

/** The address of the first node that has an attribute. */
function nodeWith({ nodes }: ClusterConfig, attribute: string): string | undefined {
  return nodes.find(({ attributes }) => (attributes[attribute] ?? false) !== false)?.addr;
}
