import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import type { ClusterConfig } from "../schema/cluster.js";
import type { FrontendConfig } from "../schema/balancers/frontend.js";
import { protocolOf } from "./protocol.js";
import type { Protocol } from "./protocol.js";
import { routedClustersOf } from "./route-table.js";

/** A frontend and one cluster that it routes to. */
export type TrafficPath = {
  readonly balancer: BalancerConfig;
  readonly frontendName: string;
  readonly frontend: FrontendConfig;
  readonly cluster: ClusterConfig;
  readonly protocol: Protocol;
};

export function trafficPathsOf({ clusters, balancers }: ReplicatedConfig): readonly TrafficPath[] {
  return Object.values(balancers).flatMap((balancer) =>
    Object.entries(balancer.frontends).flatMap(([frontendName, frontend]) => {
      const targets =
        frontend.routes === undefined
          ? [frontend.cluster ?? frontendName]
          : routedClustersOf({ frontends: { frontend } });
      return targets
        .flatMap((target) => clusters[target] ?? [])
        .map((cluster) => ({
          balancer,
          frontendName,
          frontend,
          cluster,
          protocol: protocolOf(balancer, cluster.type),
        }));
    }),
  );
}
