/** The places in a load balancer's settings that take lines in the proxy's own syntax. */
import { andList } from "../../../text/name-list.js";
import type { ReplicatedConfig } from "../../model.js";
import type { BalancerConfig } from "../../schema/balancers/balancer.js";
import type { ClusterConfig } from "../../schema/cluster.js";
import type { FrontendConfig } from "../../schema/balancers/frontend.js";
import { protocolOf } from "../protocol.js";
import type { Protocol } from "../protocol.js";
import { trafficPathsOf } from "../traffic-paths.js";

export type ServedCluster = ClusterConfig & { readonly protocol: Protocol };

export type LinePlace = {
  readonly kind: "global" | "defaults" | "backend" | "frontend";
  /** The path of the YAML key. */
  readonly name: string;
  readonly lines: readonly string[];
  /** The clusters and frontends whose traffic the lines can affect. */
  readonly clusters: readonly ServedCluster[];
  readonly frontends: readonly FrontendConfig[];
};

export function linePlacesOf(
  config: ReplicatedConfig,
  balancer: BalancerConfig,
): { readonly clusters: readonly ServedCluster[]; readonly places: readonly LinePlace[] } {
  const clusters = balancer.clusters
    .flatMap((name) => (Object.hasOwn(config.clusters, name) ? (config.clusters[name] ?? []) : []))
    .map((cluster) => ({ ...cluster, protocol: protocolOf(balancer, cluster.type) }));
  const paths = trafficPathsOf({ ...config, balancers: { [balancer.name]: balancer } });
  const all = { clusters, frontends: Object.values(balancer.frontends) };
  const places: readonly LinePlace[] = [
    { kind: "global", name: "global", lines: balancer.globalOptions, ...all },
    { kind: "defaults", name: "defaults", lines: balancer.defaultsOptions, ...all },
    { kind: "backend", name: "options", lines: balancer.backendOptions, ...all },
    ...Object.entries(balancer.frontends).map(([name, frontend]): LinePlace => ({
      kind: "frontend",
      name: `frontends.${name}.options`,
      lines: frontend.options,
      clusters: paths.flatMap(({ frontendName, cluster, protocol }) =>
        frontendName === name ? { ...cluster, protocol } : [],
      ),
      frontends: [frontend],
    })),
  ];
  return { clusters, places };
}

/** `cluster a`, or `clusters a and b`. */
export function namesOf(clusters: readonly ServedCluster[]): string {
  return `${clusters.length === 1 ? "cluster" : "clusters"} ${andList(clusters.map(({ name }) => name))}`;
}
