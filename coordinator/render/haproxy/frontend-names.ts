import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";
import { uniqueNames } from "../unique-names.js";
import { userLinesOf } from "../user-lines.js";

const SECTION = /^\s*(?:frontend|backend|listen|defaults|log-forward)\s+([\w.:-]+)/;

/**
 * The name of each cluster's frontend: `CLUSTER-in`, unless a cluster or a section in the user's lines has that name.
 * From 3.3 on, HAProxy refuses a frontend and a backend with the same name.
 */
export function frontendNamesOf({
  balancer,
  clusters,
  hasLegacySettings,
}: BalancerView): ReadonlyMap<string, string> {
  const backends = clusters.map(({ name }) => name);
  const served = backends.filter((name) => frontendOf(balancer, name) !== undefined);
  const reserved = [...backends, ...userLinesOf(balancer).flatMap((line) => SECTION.exec(line)?.[1] ?? [])];
  const names = uniqueNames(
    served.map((name) => `${name}-in`),
    hasLegacySettings ? [] : reserved,
  );
  return new Map(served.map((name, at) => [name, names[at] ?? name]));
}
