/** Whether the load balancers start their connections to a node with a PROXY protocol header. */
import { memoizeByObject } from "../../memoize.js";
import type { NodeAttributes } from "../../model/node.js";
import type { ProxyProtocol } from "../../net/proxy-header.js";
import { booleanOf, hasFlag } from "../attribute-flags.js";
import type { ReplicatedConfig } from "../model.js";
import { attributeOf } from "../problems/attribute-warnings.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import { sectionDirectives, serverDefaultOf } from "./lines/haproxy-directives.js";
import { directivesOf } from "./lines/nginx-directives.js";
import { trafficPathsOf } from "./traffic-paths.js";

/** HAProxy's server parameters. Version 2 wins if both are set. */
const PARAMETERS = [
  ["send-proxy-v2", "v2"],
  ["send-proxy-v2-ssl", "v2"],
  ["send-proxy-v2-ssl-cn", "v2"],
  ["send-proxy", "v1"],
] as const;

type ClusterRule = {
  /** A load balancer of the cluster applies the nodes' attributes. Envoy and nginx ignore them. */
  readsAttributes: boolean;
  /** What the user's own directives send to every node. */
  version: ProxyProtocol | undefined;
  /** The `default-server` parameter that sets `version`. A node turns it off with the same attribute. */
  parameter?: string;
};

export function trafficProxyProtocolOf(
  config: ReplicatedConfig,
  cluster: string,
  attributes: NodeAttributes,
): ProxyProtocol | undefined {
  const rule = rulesOf(config).get(cluster);
  // Without a load balancer in the configuration, the attribute describes one that reads service discovery.
  if (rule?.readsAttributes === false) return rule.version;
  const isTurnedOff =
    rule?.parameter !== undefined && booleanOf(attributeOf(attributes, rule.parameter) ?? true) === false;
  return (
    PARAMETERS.find(([name]) => hasFlag(attributes, name))?.[1] ?? (isTurnedOff ? undefined : rule?.version)
  );
}

const rulesOf = memoizeByObject((config: ReplicatedConfig): ReadonlyMap<string, ClusterRule> => {
  const rules = new Map<string, ClusterRule>();
  const add = (
    cluster: string,
    { type }: BalancerConfig,
    version?: ProxyProtocol,
    parameter?: string,
  ): void => {
    const rule: ClusterRule = rules.get(cluster) ?? { readsAttributes: false, version };
    rule.readsAttributes ||= type === "haproxy" || type === "template";
    rule.version ??= version;
    if (parameter !== undefined) rule.parameter ??= parameter;
    rules.set(cluster, rule);
  };
  for (const balancer of Object.values(config.balancers)) {
    const [parameter, version] = defaultServerParameter(balancer) ?? [];
    for (const cluster of balancer.clusters) add(cluster, balancer, version, parameter);
  }
  for (const { balancer, frontend, cluster, protocol } of trafficPathsOf(config)) {
    if (balancer.type !== "nginx" || protocol !== "tcp") continue;
    const value = directivesOf(frontend.options).findLast(([name]) => name === "proxy_protocol")?.[1];
    if (value !== undefined && value !== "off") add(cluster.name, balancer, value === "v2" ? "v2" : "v1");
  }
  return rules;
});

function defaultServerParameter({
  defaultsOptions,
  backendOptions,
}: BalancerConfig): (typeof PARAMETERS)[number] | undefined {
  const inherited = [...sectionDirectives(defaultsOptions, "defaults"), ...sectionDirectives(backendOptions)];
  return PARAMETERS.find(([name]) => serverDefaultOf(inherited, name)?.[0] === name);
}
