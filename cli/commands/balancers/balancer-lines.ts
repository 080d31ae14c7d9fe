import type { Balancer } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../../io.js";
import { shortGeneration, APPLY_METHOD_TEXT } from "../../../common/display/balancer-text.js";
import { paintState } from "../../output/paint.js";

/** One status line for each proxy of a load balancer. */
export function balancerLines(balancer: Balancer, io: CliIo): readonly string[] {
  return balancer.proxies.map((proxy) => {
    // For Envoy, only the coordinator that it is connected to knows the apply method.
    const method = APPLY_METHOD_TEXT[proxy.method];
    const how = method === undefined ? "" : `, applied ${method} in ${proxy.durationMs.toFixed(0)} ms`;
    const generation = proxy.acknowledged === "" ? "" : `, generation ${shortGeneration(proxy.acknowledged)}`;
    const error = proxy.error === "" ? "" : `: ${proxy.error}`;
    return `load balancer ${balancer.name} at ${proxy.target}: ${paintState(proxy.state, io)}${generation}${how}${error}`;
  });
}
