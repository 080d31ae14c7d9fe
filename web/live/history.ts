/** Loads availability, latency and replication lag for the chosen period. */
import { period } from "../router.js";
import type { MeasurementsResponseJson, UptimeResponseJson } from "./model.js";
import { appliedIndex } from "./store.js";
import { apiPath, useApi } from "./use-api.js";
import type { Loaded } from "./use-api.js";

/** The number of status bars for each period, so that one bar is a round time: 1 min, 30 min, 3 h, 12 h and 2 days. */
const BARS = { "1h": 60, "24h": 48, "7d": 56, "30d": 60, "90d": 45 } as const;
const REFRESH_MS = 10_000;

/** Without a cluster, all clusters. `addrs` adds these nodes of the cluster. */
type Selection = { readonly cluster?: string; readonly addrs?: readonly string[] };

export function useUptime({ cluster = "", addrs = [] }: Selection): Loaded<UptimeResponseJson> {
  const path = apiPath("uptime", { cluster, addrs, since: period.value, buckets: BARS[period.value] });
  return useApi(path, { on: [appliedIndex.value], everyMs: REFRESH_MS, subject: period.value });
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
