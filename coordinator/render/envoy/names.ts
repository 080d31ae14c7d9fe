import { COORDINATORS_CLUSTER } from "../../../common/model/envoy-resources.js";
import type { BalancerView } from "../balancer-view.js";
import { uniqueNames } from "../unique-names.js";

/**
 * Maps each cluster's name to a unique name in Envoy. With ADS, the bootstrap file reserves one for the coordinators.
 * With files, names must also differ in Envoy's statistics, which write ":" as "_" and drop a final ".".
 */
export function envoyNamesOf({
  balancer,
  clusters,
  hasLegacySettings,
}: BalancerView): ReadonlyMap<string, string> {
  if (hasLegacySettings) return new Map();
  const wanted = clusters.map(({ name }) => name).sort();
  const names =
    balancer.deliver === "ads"
      ? uniqueNames(wanted, [COORDINATORS_CLUSTER])
      : uniqueNames(wanted, [], (name) => name.replace(/\.$/, "").replaceAll(":", "_"));
  return new Map(wanted.map((name, at) => [name, names[at] ?? name]));
}
