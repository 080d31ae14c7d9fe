/** `failover_policy.connect_by: ip`: DNS may return a replaced pod's old address, but its agent knows the new one. */
import { numericAddrOf, parseAddress } from "../../../common/model/address.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import type { NodeRecord } from "../model.js";

/** The IP address that replaces the node's host name. Undefined if the node is reached at its configured address. */
export function routedIpOf({ connectBy }: FailoverPolicy, { ip }: NodeRecord): string | undefined {
  return connectBy === "ip" && ip !== undefined && !isLoopbackHost(ip) ? ip : undefined;
}

/** The IP address and port of each node that has a `routedIpOf`, by its configured address. */
export function ipRoutesOf(
  policy: FailoverPolicy,
  nodes: readonly NodeRecord[],
): Readonly<Record<string, string>> {
  const routed = nodes.filter(
    (node) => routedIpOf(policy, node) !== undefined && parseAddress(node.addr).kind === "tcp",
  );
  return Object.fromEntries(routed.map((node) => [node.addr, numericAddrOf(node)]));
}
