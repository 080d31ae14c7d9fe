import type { FailoverJson } from "./model.js";
import { clusterOf, effectsIndex } from "./store.js";
import { apiPath, useApi } from "./use-api.js";
import type { Loaded } from "./use-api.js";

/** A failover's steps, loss and backups are recorded after it has ended, without an event. */
const REFRESH_MS = 3_000;

/** The changes of a cluster's primary, newest first. Loads nothing unless the cluster has Redis failover settings. */
export function useFailovers(cluster: string): Loaded<readonly FailoverJson[]> {
  const { failover = "", primary } = clusterOf(cluster) ?? {};
  return useApi(failover === "" ? null : apiPath("failovers", { cluster }), {
    on: [effectsIndex.value, primary],
    everyMs: REFRESH_MS,
  });
}
