import type { NodeAttributes } from "../../model/node.js";
import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancer.js";
import type { ClusterConfig } from "../schema/cluster.js";
import { protocolOf } from "../proxies/protocol.js";
import { PROXY_RULES } from "../proxies/proxy-rules.js";

/** Returns a node attribute under either spelling, such as `send-proxy` or `send_proxy`. */
export function attributeOf(attributes: NodeAttributes, name: string): string | number | boolean | undefined {
  return attributes[name] ?? attributes[name.replaceAll("-", "_")];
}

/**
 * Warns about node attributes that a load balancer cannot apply, and says what it does instead. These are not errors,
 * because another load balancer for the same nodes may support the attribute.
 */
export function attributeWarnings({ clusters, balancers }: ReplicatedConfig): readonly string[] {
  return Object.values(balancers).flatMap((balancer) =>
    balancer.clusters.flatMap((name) => {
      const cluster = Object.hasOwn(clusters, name) ? clusters[name] : undefined;
      return cluster === undefined ? [] : warningsOf(balancer, cluster);
    }),
  );
}

function warningsOf(
  balancer: BalancerConfig,
  { type: clusterType, nodes }: ClusterConfig,
): readonly string[] {
  const { name, type, mode } = balancer;
  const supportsTls = mode === "file" && protocolOf(balancer, clusterType) !== "tcp";
  return Object.entries(PROXY_RULES[type].attributes).flatMap(([attribute, { above, warning }]) => {
    if (attribute === "ssl" && supportsTls) return [];
    const affected = nodes.filter(({ attributes }) => {
      const value = attributeOf(attributes, attribute) ?? false;
      return above === undefined ? value !== false : Number(value) > above;
    });
    const [first] = affected;
    if (first === undefined) return [];
    const more = affected.length === 1 ? "" : ` and ${affected.length - 1} more`;
    return [`load balancer ${name}: attribute "${attribute}" of ${first.addr}${more}: ${warning}`];
  });
}
