import { clusterNames } from "../live/store.js";
import { SelectFilter } from "./filters.js";

/** Selects a cluster with the query parameter `cluster`. */
export function ClusterFilter() {
  const names = [...clusterNames.value].map((name) => [name, name] as const);
  return <SelectFilter parameter="cluster" label="Cluster" options={[["", "All clusters"], ...names]} />;
}
