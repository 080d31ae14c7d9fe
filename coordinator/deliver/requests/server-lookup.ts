import { protocolOf } from "../../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { groupBy } from "../../../common/group-by.js";
import { numericAddrOf, parseAddress } from "../../../common/model/address.js";
import type { ServerCounters } from "../../../common/model/requests.js";
import { serverName } from "../../render/haproxy/server-line.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { clusterConfig, clusterNodes } from "../../state/state.js";

export type ServerLookup = (server: Pick<ServerCounters, "backend" | "server">) => NodeRecord | undefined;

/** Whether the load balancer sees the outcome of the cluster's requests. It cannot in TCP mode. */
export function countsRequests(
  state: Pick<StateView, "config">,
  balancer: BalancerConfig,
  cluster: string,
): boolean {
  const type = clusterConfig(state, cluster)?.type;
  return (
    type !== undefined && ["haproxy", "envoy"].includes(balancer.type) && protocolOf(balancer, type) !== "tcp"
  );
}

/** Returns a function that finds the node behind a proxy's server, if its requests count. */
export function serverLookupOf(
  state: Pick<StateView, "config" | "nodes">,
  balancer: BalancerConfig,
): ServerLookup {
  const byName = groupBy(
    balancer.clusters.flatMap((cluster) => clusterNodes(state, cluster)),
    (node) => (balancer.type === "envoy" ? numericAddrOf(node) : serverName(parseAddress(node.addr))),
  );
  // A backend and its checked copy begin with the name of their cluster or frontend. The longest match is the right one.
  const prefixes = [
    ...Object.entries(balancer.frontends).map(([name, { cluster = name }]) => ({ name, cluster })),
    ...balancer.clusters.map((name) => ({ name, cluster: name })),
  ].sort((a, b) => b.name.length - a.name.length);
  return ({ backend, server }) => {
    const nodes = byName.get(server) ?? [];
    const [node] =
      nodes.length <= 1
        ? nodes
        : prefixes
            .filter(({ name }) => backend.startsWith(name))
            .flatMap(({ cluster }) => nodes.filter((each) => each.cluster === cluster));
    return node !== undefined && countsRequests(state, balancer, node.cluster) ? node : undefined;
  };
}
