import { CLUSTER_TYPES } from "./cluster-types.js";
import type { ClusterCapabilities } from "./cluster-types.js";
import type { BalancerConfig, ClusterType } from "./model.js";

/** What a proxy speaks, with a cluster's nodes and with whoever asks for them. */
export type Protocol = ClusterCapabilities["protocol"];

/** The balancer's `protocol` says how much of it the proxy understands; gRPC stays gRPC unless that is `tcp`. */
export function protocolOf({ protocol }: Pick<BalancerConfig, "protocol">, type: ClusterType): Protocol {
  const native = CLUSTER_TYPES[type].protocol;
  return native === "grpc" && protocol !== "tcp" ? native : (protocol ?? native);
}
