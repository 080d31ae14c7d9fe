import { clusterNames } from "../live/store.js";
import { pathTo } from "../route.js";

/** A cluster that has been removed, or that the user may not see, has no page. */
export function ClusterLink({ cluster }: { readonly cluster: string }) {
  if (!clusterNames.value.has(cluster)) return <span>{cluster}</span>;
  return <a href={pathTo({ cluster })}>{cluster}</a>;
}
