/**
 * Lets Envoy take back a failed node that passes its own check. If no endpoint passes, Envoy spreads requests over all of them
 * by weight. The check may be wrong while the failed nodes are really dead, so the nodes in rotation outweigh them. The failed
 * ones are `DEGRADED`, so that this has no effect while any endpoint passes: Envoy then balances the two kinds separately.
 */
import type { JsonObject } from "../../../common/config/json.js";
import { parseAlgorithm } from "../../../common/config/proxies/algorithm.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";

/**
 * Envoy treats an endpoint that changes its locality as new, and checks it before it sends any request. Otherwise a failed
 * node would keep its traffic until `fall` of Envoy's checks have failed too.
 */
export const RETURNING_LOCALITY = { sub_zone: "out of rotation" } as const;

/** Envoy rejects a group of endpoints whose weights add up to more. */
const TOTAL_WEIGHT_MAX = 2 ** 32 - 1;
const ROTATION_WEIGHT_FACTOR = 10_000;

type Listed = { readonly endpoint: JsonObject };

type Returning<Node> = {
  readonly serving: readonly Node[];
  readonly returning: readonly Node[];
  /** In percent. Null unless there are nodes of both kinds. */
  readonly overprovisioning: number | null;
};

export function returningOf<Node extends Listed>(
  inRotation: readonly Node[],
  failed: readonly Node[],
  { algorithm, slowStartMs }: BalancerConfig,
): Returning<Node> {
  // Envoy's hash rings ignore degraded endpoints.
  if (failed.length === 0 || parseAlgorithm(algorithm)?.kind === "hash")
    return { serving: inRotation, returning: [], overprovisioning: null };
  const weights = [...inRotation, ...failed].map(weightOf);
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const factor = Math.min(ROTATION_WEIGHT_FACTOR, Math.floor(TOTAL_WEIGHT_MAX / total));
  // Envoy splits the traffic between the two kinds by their counts, in whole percent. Where equal shares would be wrong,
  // the nodes in rotation make up 100% by themselves, so that a recovered node only replaces one that Envoy skips.
  const areEqual = slowStartMs === 0 && weights.every((weight) => weight === weights[0]);
  const fullCount = Math.min(100, areEqual ? weights.length : inRotation.length);
  return {
    serving: inRotation.map((node) => withFields(node, { load_balancing_weight: weightOf(node) * factor })),
    returning: failed.map((node) => withFields(node, { health_status: "DEGRADED" })),
    overprovisioning: inRotation.length === 0 ? null : Math.ceil((100 * weights.length) / fullCount),
  };
}

function weightOf({ endpoint }: Listed): number {
  return Number(endpoint["load_balancing_weight"] ?? 1);
}

function withFields<Node extends Listed>(node: Node, fields: JsonObject): Node {
  return { ...node, endpoint: { ...node.endpoint, ...fields } };
}
