import { CLUSTER_TYPES } from "../cluster-types.js";
import type { ClusterCapabilities } from "../cluster-types.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import type { ClusterType } from "../schema/cluster.js";

/** The protocol that a proxy uses with both its clients and a cluster's nodes. */
export type Protocol = ClusterCapabilities["protocol"];

/** The load balancer's `protocol` overrides the cluster's, except that gRPC stays gRPC unless it is `tcp`. */
export function protocolOf({ protocol }: Pick<BalancerConfig, "protocol">, type: ClusterType): Protocol {
  const native = CLUSTER_TYPES[type].protocol;
  return native === "grpc" && protocol !== "tcp" ? native : (protocol ?? native);
}
