import type { Grant } from "../../../common/auth/roles.js";
import type { EventRecord, StateView } from "../../state/model.js";

/** Events about agents and coordinators. Even a caller that is limited to some clusters may see them. */
const SHARED_EVENT_TYPES = /^(agent|coordinator|leader|majority)\b/;

/**
 * Whether a caller may see an event. An event without a cluster can still reveal some: a load balancer event reveals
 * the clusters that it serves, and a configuration event reveals all of them.
 */
export function isEventVisible(
  { clusters }: Pick<Grant, "clusters">,
  { cluster, type, data }: EventRecord,
  { config }: Pick<StateView, "config">,
): boolean {
  if (clusters === null) return true;
  if (cluster !== "") return clusters.includes(cluster);
  const { balancers } = config.value;
  const { balancer } = data;
  if (typeof balancer !== "string" || !Object.hasOwn(balancers, balancer))
    return SHARED_EVENT_TYPES.test(type);
  return balancers[balancer]?.clusters.some((name) => clusters.includes(name)) === true;
}
