import { clusterNames } from "../live/store.js";
import { pathTo } from "../route.js";

/** A cluster that has been removed, or that the user may not see, has no page. */
export function ClusterLink({ cluster }: { readonly cluster: string }) {
  return clusterNames.value.has(cluster) ? (
    <a href={pathTo({ cluster })}>{cluster}</a>
  ) : (
    <span>{cluster}</span>
  );
}
