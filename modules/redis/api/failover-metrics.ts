/** Failover metrics. Their number is bounded: a few series per Redis cluster and kind of change. */
import { Counter } from "prom-client";
import type { Registry } from "prom-client";

import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import { failoverSummary } from "../../../common/display/failover-text.js";
import type { FailoverReport } from "../../../common/model/redis/failover.js";
import { failoverReport } from "../../../coordinator/state/failover/failover-records.js";
import type { StateView } from "../../../coordinator/state/model.js";
import { clusterConfig } from "../../../coordinator/state/state.js";
import type { ControlContext } from "../../../coordinator/api/context.js";
import { gaugesIn } from "../../../common/gauges.js";

/** "resumed": the same node accepts writes again. "adopted": the primary found running was accepted. */
const KINDS = ["failover", "switchover", "resumed", "adopted"] as const;
/** Label values for completed and aborted changes. */
const OUTCOMES = ["done", "undone"] as const;

export function addFailoverMetrics(registry: Registry, { replica }: Pick<ControlContext, "replica">): void {
  addCounter(registry, replica);
  const { labelled } = gaugesIn(registry);
  const ofLast = (name: string, help: string, valueOf: (report: FailoverReport) => number | null): void =>
    labelled(`last_failover_${name}`, help, ["cluster", "kind"], (self) => {
      for (const report of lastReports(replica.state)) {
        const value = valueOf(report);
        if (value !== null) self.set({ cluster: report.cluster, kind: report.kind }, value);
      }
    });
  ofLast(
    "timestamp_seconds",
    "Unix time at which the last primary change completed",
    ({ atMs }) => atMs / 1_000,
  );
  ofLast("outage_seconds", "Seconds without writes during the last primary change, if known", ({ pauseMs }) =>
    pauseMs === null ? null : pauseMs / 1_000,
  );
  ofLast(
    "lost_bytes",
    "Bytes of writes that never reached the new primary, if known",
    ({ lostBytes }) => lostBytes,
  );
  const help = "Always 1; the labels describe the last primary change";
  labelled("last_failover_info", help, ["cluster", "kind", "from", "to", "summary"], (self) => {
    for (const report of lastReports(replica.state)) {
      const { cluster, kind, from, to, atMs } = report;
      // Worded as of the change itself, so that the label does not change later.
      self.set({ cluster, kind, from: from ?? "", to, summary: failoverSummary(report, atMs) }, 1);
    }
  });
}

function addCounter(registry: Registry, replica: ControlContext["replica"]): void {
  /** By cluster, then by kind and outcome. */
  const counts = new Map<string, Map<string, number>>();
  replica.onApplied(({ command, result }) => {
    const { state } = replica;
    if (command?.type === "applyConfig")
      for (const cluster of counts.keys())
        if (clusterConfig(state, cluster) === undefined) counts.delete(cluster);
    const record = command?.type === "endFailover" ? state.failovers.get(command.id) : undefined;
    if (record === undefined || !result.isAccepted) return;
    const { cluster, kind, outcome } = failoverReport(state, record);
    const clusterCounts = counts.get(cluster) ?? new Map<string, number>();
    const key = `${kind} ${outcome}`;
    counts.set(cluster, clusterCounts.set(key, (clusterCounts.get(key) ?? 0) + 1));
  });
  registry.registerMetric(
    new Counter({
      name: "clusterduck_failovers_total",
      help: "Completed and aborted Redis primary changes",
      labelNames: ["cluster", "kind", "outcome"],
      registers: [],
      // Every series starts at 0, because increase() misses the first step of a series that appears with 1.
      collect() {
        this.reset();
        for (const { name: cluster, type } of Object.values(replica.state.config.value.clusters))
          for (const kind of CLUSTER_TYPES[type].hasFailover ? KINDS : [])
            for (const outcome of OUTCOMES)
              this.inc({ cluster, kind, outcome }, counts.get(cluster)?.get(`${kind} ${outcome}`) ?? 0);
      },
    }),
  );
}

/** The newest completed change of each kind in each configured cluster. */
function lastReports(state: StateView): Iterable<FailoverReport> {
  const newest = new Map<string, FailoverReport>();
  for (const record of state.failovers.values()) {
    if (record.end?.isDone !== true || clusterConfig(state, record.cluster) === undefined) continue;
    const report = failoverReport(state, record);
    if (report.kind !== "initial") newest.set(`${report.cluster} ${report.kind}`, report);
  }
  return newest.values();
}
