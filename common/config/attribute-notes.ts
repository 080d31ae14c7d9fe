import type { NodeAttributes } from "../model/node.js";
import type { BalancerConfig, ClusterConfig, ReplicatedConfig } from "./model.js";
import { protocolOf } from "./protocol.js";
import { PROXY_RULES } from "./proxy-kinds.js";

/** An attribute of a node's, in either spelling: `send-proxy` and `send_proxy`. */
export function attributeOf(attributes: NodeAttributes, name: string): string | number | boolean | undefined {
  return attributes[name] ?? attributes[name.replaceAll("-", "_")];
}

/**
 * What nodes of the file ask for and the proxies before them cannot do, with what comes nearest. Nothing is refused for it:
 * another balancer of the same nodes may do it.
 */
export function attributeNotes({ clusters, balancers }: ReplicatedConfig): readonly string[] {
  return Object.values(balancers).flatMap((balancer) =>
    balancer.clusters.flatMap((name) => {
      const cluster = Object.hasOwn(clusters, name) ? clusters[name] : undefined;
      return cluster === undefined ? [] : notesOf(balancer, cluster);
    }),
  );
}

function notesOf(balancer: BalancerConfig, { type: clusterType, nodes }: ClusterConfig): readonly string[] {
  const { name, type, mode } = balancer;
  const supportsTls = mode === "file" && protocolOf(balancer, clusterType) !== "tcp";
  return Object.entries(PROXY_RULES[type].attributes).flatMap(([attribute, { over, words }]) => {
    if (attribute === "ssl" && supportsTls) return [];
    const asking = nodes.filter(({ attributes }) => {
      const value = attributeOf(attributes, attribute) ?? false;
      return over === undefined ? value !== false : Number(value) > over;
    });
    const [first] = asking;
    if (first === undefined) return [];
    const more = asking.length === 1 ? "" : ` and ${asking.length - 1} more`;
    return [`load balancer ${name}: attribute "${attribute}" of ${first.addr}${more}: ${words}`];
  });
}
