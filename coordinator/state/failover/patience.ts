import { allows } from "../features.js";
import type { StateView } from "../model.js";
import { clusterConfig } from "../state.js";
import { failoverPolicyOf } from "./policy.js";

/** For how long a cluster's committed primary may be silent and keep its traffic. 0 without `failover: auto`. */
export function primaryPatienceMs(
  state: Pick<StateView, "config" | "featureLevel">,
  cluster: string,
): number {
  const isPatient = clusterConfig(state, cluster)?.failover === "auto" && allows(state, "verifiedRouting");
  return isPatient ? failoverPolicyOf(state, cluster).downAfterMs : 0;
}
