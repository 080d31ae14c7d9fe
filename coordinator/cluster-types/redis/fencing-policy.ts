import { plansFailover } from "../../../common/config/cluster-types.js";
import { numericAddrOf } from "../../../common/model/address.js";
import type { FencingPolicy } from "../../../common/model/assignment.js";
import { failoverPolicyOf, ipRoutesOf } from "../../state/failover/policy.js";
import { primaryRecord } from "../../state/failover/primary.js";
import { allows } from "../../state/features.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig, clusterNodes, knownAgentOf } from "../../state/state.js";
import type { RuleState } from "../rules.js";

/** A node's fencing settings. Null unless automatic failover is possible, because only then can a split brain arise. */
export function fencingPolicyOf(state: RuleState, record: NodeRecord): FencingPolicy | null {
  const cluster = clusterConfig(state, record.cluster);
  // A server that never joined the cluster has its own data and perhaps its own clients, so it is never fenced.
  if (record.hasJoined !== true || cluster === undefined || !plansFailover(cluster.failover)) return null;
  const primary = primaryRecord(state, cluster.name);
  if (!allows(state, "leases") || primary === undefined) return null;
  const others = clusterNodes(state, cluster.name).filter((other) => other !== record);
  if (others.length === 0) return null;
  const routes = ipRoutesOf(failoverPolicyOf(state, cluster.name), [record, ...others]);
  // Once the log names the agent, a leader relies on it, so this coordinator must not grant a lease of its own.
  const isNew = primary.to === record.addr && knownAgentOf(state, record) === undefined;
  const leaseMs = isNew ? primary.replication?.terms?.leaseMs : undefined;
  const shared = {
    ...(Object.keys(routes).length === 0 ? {} : { routes }),
    ...(leaseMs === undefined || !allows(state, "safetyCore") ? {} : { firstLeaseMs: leaseMs }),
  };
  if (cluster.failsafe === false) return { others: [], ...shared };
  const hasNames = others.some((other) => numericAddrOf(other) !== other.addr);
  return {
    others: others.map(numericAddrOf),
    ...shared,
    ...(hasNames ? { peers: others.map(({ addr }) => addr) } : {}),
  };
}
