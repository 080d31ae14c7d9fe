/** Check latency and replication lag. Their number is bounded: 15 series per cluster, and none per node. */
import type { Histogram, Registry } from "prom-client";

import { LATENCY_BOUNDS_MS } from "../../../measurements/cluster-measurements.js";
import type { ControlContext } from "../../context.js";
import { gaugesIn } from "../../../../common/gauges.js";

const LATENCY = "clusterduck_check_latency_seconds";

export function addMeasurementMetrics(
  registry: Registry,
  { replica, measurements }: Pick<ControlContext, "replica" | "measurements">,
): void {
  const clusters = (): readonly string[] => Object.keys(replica.state.config.value.clusters);
  // Not a `Histogram`, whose counts cannot be set, and whose `observe()` would hash the labels of every observation.
  const description = {
    name: LATENCY,
    help: "Latency of passed and degraded health checks in seconds",
    type: "histogram",
    labelNames: ["cluster"],
  };
  const latency = {
    ...description,
    get: async () => ({
      ...description,
      values: clusters().flatMap((cluster) => latencyValues(cluster, measurements)),
    }),
  };
  registry.registerMetric(latency as unknown as Histogram);
  const help =
    "Largest replication lag among a cluster's connected Redis replicas in bytes; absent if unknown";
  gaugesIn(registry).labelled("replication_lag_bytes", help, ["cluster"], (self) => {
    for (const cluster of clusters()) {
      const bytes = measurements.lagBytesOf({ cluster, addr: "" });
      if (bytes !== undefined) self.set({ cluster }, bytes);
    }
  });
}

function latencyValues(cluster: string, measurements: ControlContext["measurements"]) {
  const totals = measurements.latencyTotalsOf(cluster);
  let count = 0;
  const buckets = LATENCY_BOUNDS_MS.map((boundMs, index) => {
    count += totals?.latencyCounts[index] ?? 0;
    const le = boundMs === Infinity ? "+Inf" : boundMs / 1_000;
    return { metricName: `${LATENCY}_bucket`, labels: { cluster, le }, value: count };
  });
  return [
    ...buckets,
    { metricName: `${LATENCY}_sum`, labels: { cluster }, value: (totals?.latencySumMs ?? 0) / 1_000 },
    { metricName: `${LATENCY}_count`, labels: { cluster }, value: count },
  ];
}
