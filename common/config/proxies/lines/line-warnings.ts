/** Warns about the user's lines and keys that have no effect on a load balancer, and says what would work. */
import { haproxyWords } from "../../../text/haproxy-quote.js";
import { andList } from "../../../text/name-list.js";
import { CLUSTER_TYPES } from "../../cluster-types.js";
import { DEFAULT_ALGORITHM, DEFAULT_SLOW_START_MS } from "../../defaults.js";
import type { ReplicatedConfig } from "../../model.js";
import type { BalancerConfig } from "../../schema/balancers/balancer.js";
import { parseAlgorithm } from "../algorithm.js";
import { haproxyLineWarnings, quoteHaproxyLine } from "./haproxy-line-warnings.js";
import { linePlacesOf, namesOf } from "./line-places.js";
import type { LinePlace, ServedCluster } from "./line-places.js";
import { directivesOf } from "./nginx-directives.js";
import { nginxLineWarnings, quoteNginxLine } from "./nginx-line-warnings.js";

export function lineWarnings(config: ReplicatedConfig): readonly string[] {
  return Object.values(config.balancers).flatMap((balancer) => {
    const { clusters, places } = linePlacesOf(config, balancer);
    const written = places.filter((place) => isWritten(place, balancer));
    const warnings = [
      ...places.filter((place) => !written.includes(place)).flatMap((place) => unwritten(place, balancer)),
      ...keyWarnings(balancer, clusters),
      ...(balancer.type === "haproxy" ? haproxyLineWarnings(balancer, written, clusters) : []),
      ...(balancer.type === "nginx" ? nginxLineWarnings(balancer, written) : []),
    ];
    return [...new Set(warnings)].map((warning) => `load balancer ${balancer.name}: ${warning}`);
  });
}

function isWritten({ kind }: LinePlace, { mode }: BalancerConfig): boolean {
  return mode === "file" || (mode === "include" && kind === "backend");
}

function unwritten({ name, lines }: LinePlace, { type, mode }: BalancerConfig): readonly string[] {
  const directives = type === "nginx" ? directivesOf(lines, 0) : lines.map(haproxyWords);
  const quoted = new Set(
    directives.filter((words) => words.length > 0).map(type === "nginx" ? quoteNginxLine : quoteHaproxyLine),
  );
  if (quoted.size === 0) return [];
  return [
    `${andList([...quoted], 10)} in ${name} ${quoted.size === 1 ? "has" : "have"} no effect, because mode: ${mode} does not write that section; move the lines to your own file, or use mode: file`,
  ];
}

function keyWarnings(balancer: BalancerConfig, clusters: readonly ServedCluster[]): readonly string[] {
  const { type, mode, algorithm, slowStartMs, envoy } = balancer;
  const parsed = parseAlgorithm(algorithm);
  const hasAlgorithm = algorithm !== DEFAULT_ALGORITHM;
  const tcp = clusters.filter(({ protocol }) => protocol === "tcp");
  const sharded = clusters.filter((each) => envoy?.lbPolicy != null && CLUSTER_TYPES[each.type].speaksResp);
  const rules: readonly (readonly [isIgnored: boolean, warning: string])[] = [
    [
      hasAlgorithm && mode === "marker",
      `algorithm: ${algorithm} has no effect, because mode: marker writes only servers; set the algorithm in your own file`,
    ],
    [
      parsed?.kind === "hash" && parsed.key.kind !== "source" && mode !== "marker" && tcp.length > 0,
      `algorithm: ${algorithm} has no effect on ${namesOf(tcp)}, because it needs HTTP; use source, or a separate load balancer`,
    ],
    [
      hasAlgorithm && sharded.length > 0,
      `algorithm: ${algorithm} has no effect on ${namesOf(sharded)}, because lb_policy chooses the node by the key; remove one of them`,
    ],
    [
      envoy?.lbPolicy != null && sharded.length === 0,
      `lb_policy: ${envoy?.lbPolicy} has no effect, because it applies only to Redis clusters; use "algorithm"`,
    ],
    [
      type === "envoy" && parsed?.kind === "hash" && ![0, DEFAULT_SLOW_START_MS].includes(slowStartMs),
      `slow_start has no effect with algorithm: ${algorithm}; use roundrobin, leastconn or random`,
    ],
    [
      envoy?.retryBufferBytes !== undefined && tcp.length === clusters.length,
      "retry_buffer has no effect, because it applies only to HTTP and gRPC clusters; remove it",
    ],
  ];
  return rules.flatMap(([isIgnored, warning]) => (isIgnored ? warning : []));
}
