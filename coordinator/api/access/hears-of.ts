import type { Grant } from "../../../common/auth/roles.js";
import type { EventRecord, StateView } from "../../state/model.js";

/** What whoever is let in for some clusters can list as well. */
const OF_ALL = /^(agent|coordinator|leader|majority)\b/;

/**
 * Whether an event is for somebody. Many belong to no cluster and tell of some all the same: a balancer's of what it serves, and a
 * configuration's of all that there are.
 */
export function hearsOf(
  { clusters }: Pick<Grant, "clusters">,
  { cluster, type, data }: EventRecord,
  { config }: Pick<StateView, "config">,
): boolean {
  if (clusters === null) return true;
  if (cluster !== "") return clusters.includes(cluster);
  const { balancers } = config.value;
  const { balancer } = data;
  if (typeof balancer !== "string" || !Object.hasOwn(balancers, balancer)) return OF_ALL.test(type);
  return balancers[balancer]?.clusters.some((name) => clusters.includes(name)) === true;
}
