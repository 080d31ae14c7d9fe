/** Loads availability, latency and replication lag for the chosen period. */
import { PERIOD_BARS } from "../periods.js";
import { period } from "../router.js";
import type { MeasurementsResponseJson, UptimeResponseJson } from "./model.js";
import { appliedIndex } from "./store.js";
import { apiPath, useApi } from "./use-api.js";
import type { Loaded } from "./use-api.js";

const REFRESH_MS = 10_000;

/** Without a cluster, all clusters. `addrs` adds these nodes of the cluster. */
type Selection = { readonly cluster?: string; readonly addrs?: readonly string[] };

export function useUptime({ cluster = "", addrs = [] }: Selection): Loaded<UptimeResponseJson> {
  const path = apiPath("uptime", { cluster, addrs, since: period.value, buckets: PERIOD_BARS[period.value] });
  return useApi(path, { on: [appliedIndex.value], everyMs: REFRESH_MS, subject: period.value });
}

/** The figures of all clusters, without bars and points. */
export function useClusterSummaries() {
  const since = period.value;
  return useHistory(apiPath("uptime", { since }), apiPath("measurements", { since, withoutPoints: true }));
}

/** The bars and points of a table's visible clusters. The API does not return them for thousands of clusters. */
export function useClusterCharts(names: readonly string[]) {
  const query = { clusters: names.toSorted(), since: period.value };
  const path = (name: string, more = {}): string | null =>
    names.length === 0 ? null : apiPath(name, { ...query, ...more });
  return useHistory(path("uptime", { buckets: PERIOD_BARS[period.value] }), path("measurements"));
}

function useHistory(uptimePath: string | null, measurementsPath: string | null) {
  const uptime = useApi<UptimeResponseJson>(uptimePath, { on: [appliedIndex.value], everyMs: REFRESH_MS });
  const measurements = useApi<MeasurementsResponseJson>(measurementsPath, { everyMs: REFRESH_MS });
  return { uptime, measurements, problem: uptime.problem || measurements.problem };
}

export function useMeasurements(
  { cluster = "", addrs = [] }: Selection,
  everyMs = REFRESH_MS,
): Loaded<MeasurementsResponseJson> {
  return useApi(apiPath("measurements", { cluster, addrs, since: period.value }), {
    everyMs,
    subject: period.value,
  });
}
