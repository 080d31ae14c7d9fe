import type { BalancerConfig } from "../../../common/config/schema/balancer.js";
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
  const reserved = [...backends, ...userSectionsOf(balancer)];
  const names = uniqueNames(
    served.map((name) => `${name}-in`),
    hasLegacySettings ? [] : reserved,
  );
  return new Map(served.map((name, at) => [name, names[at] ?? name]));
}

/** The section names of a frontend with routes. Their suffixes keep them apart from those of other such frontends. */
export function routedNamesOf(
  view: BalancerView,
  name: string,
): { readonly frontend: string; readonly notFound: string } {
  const reserved = [
    ...view.clusters.map((each) => each.name),
    ...frontendNamesOf(view).values(),
    ...userSectionsOf(view.balancer),
  ];
  const [frontend = "", notFound = ""] = uniqueNames([`${name}-in`, `${name}-not-found`], reserved);
  return { frontend, notFound };
}

function userSectionsOf(balancer: BalancerConfig): readonly string[] {
  return userLinesOf(balancer).flatMap((line) => SECTION.exec(line)?.[1] ?? []);
}
