import type { NodeAttributes } from "../model/node.js";
import type { BalancerConfig, ReplicatedConfig } from "./model.js";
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
      const nodes = Object.hasOwn(clusters, name) ? (clusters[name]?.nodes ?? []) : [];
      return notesOf(balancer, nodes);
    }),
  );
}

function notesOf(
  { name, type }: BalancerConfig,
  nodes: readonly { readonly addr: string; readonly attributes: NodeAttributes }[],
): readonly string[] {
  return Object.entries(PROXY_RULES[type].attributes).flatMap(([attribute, { over, words }]) => {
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
