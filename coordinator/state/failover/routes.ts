/** `failover_policy.connect_by: ip`: DNS may return a replaced pod's old address, but its agent knows the new one. */
import { formatAddress, parseAddress } from "../../../common/model/address.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import type { FailoverPolicy } from "../../../common/config/schema/failover-policy.js";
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
  return Object.fromEntries(
    nodes.flatMap((node) => {
      const host = routedIpOf(policy, node);
      if (host === undefined) return [];
      const address = parseAddress(node.addr);
      return address.kind === "unix" ? [] : [[node.addr, formatAddress({ ...address, host })]];
    }),
  );
}
