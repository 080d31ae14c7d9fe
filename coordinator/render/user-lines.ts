import type { BalancerConfig } from "../../common/config/schema/balancer.js";

/** All directives that the user added to a load balancer. */
export function userLinesOf(balancer: BalancerConfig): readonly string[] {
  return [
    ...balancer.globalOptions,
    ...balancer.defaultsOptions,
    ...balancer.backendOptions,
    ...Object.values(balancer.frontends).flatMap(({ options }) => options),
  ];
}
