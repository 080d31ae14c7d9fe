import type { NodeAttributes } from "../../model/node.js";
import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import type { ClusterConfig } from "../schema/cluster.js";
import { protocolOf } from "../proxies/protocol.js";
import { PROXY_RULES } from "../proxies/proxy-rules.js";
import { commaList } from "../../text/name-list.js";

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

function warningsOf(balancer: BalancerConfig, cluster: ClusterConfig): readonly string[] {
  const { name, type, mode } = balancer;
  const supportsTls = mode === "file" && protocolOf(balancer, cluster.type) !== "tcp";
  return Object.entries(PROXY_RULES[type].attributes).flatMap(([attribute, { above, warning }]) => {
    if (attribute === "ssl" && supportsTls) return [];
    const affected = cluster.nodes.filter(({ attributes }) => {
      const value = attributeOf(attributes, attribute) ?? false;
      return above === undefined ? value !== false : Number(value) > above;
    });
    if (affected.length === 0) return [];
    const addresses = affected.map(({ addr }) => addr);
    return [`load balancer ${name}: attribute "${attribute}" of ${commaList(addresses, 1)}: ${warning}`];
  });
}
