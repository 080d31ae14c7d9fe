/** The check latency and replication lag of all clusters and nodes, as this coordinator saw them. Not replicated. */
import type { Clock } from "../../common/async/clock.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { StateView } from "../state/model.js";
import { clusterConfig } from "../state/state.js";
import { ClusterMeasurements } from "./cluster-measurements.js";
import type { RecentResult } from "./recent-checks.js";
import { SERIES_MINUTE_MS } from "./series.js";
import type { Series } from "./series.js";

/** A node, or a cluster if `addr` is empty. */
export type MeasuredSubject = NodeRef;

/** A report counts for the minute of its arrival, so one that an agent buffered for longer is left out of the series. */
const REPORT_AGE_MAX_MS = SERIES_MINUTE_MS;
/** A lag is current for three check intervals and this allowance for delays. */
const LAG_GRACE_MS = 5_000;

type StateSource = { readonly state: Pick<StateView, "nodes" | "config"> };

export class MeasurementStore {
  readonly #replica: StateSource;
  readonly #clock: Pick<Clock, "wallMs" | "monotonicMs">;
  readonly #clusters = new Map<string, ClusterMeasurements>();

  constructor(replica: StateSource, clock: Pick<Clock, "wallMs" | "monotonicMs">) {
    this.#replica = replica;
    this.#clock = clock;
  }

  /** Runs for every observation, so it takes constant time and, except for Redis facts, allocates nothing. */
  record(observer: string, reports: readonly ObservationReport[]): void {
    const minute = Math.floor(this.#clock.wallMs() / SERIES_MINUTE_MS);
    const oldestMs = this.#clock.monotonicMs() - REPORT_AGE_MAX_MS;
    for (const report of reports) {
      if (report.isDoubt) continue;
      const { cluster: name, addr } = report.node;
      let cluster = this.#clusters.get(name);
      let node = cluster?.nodes.get(addr);
      if (cluster === undefined || node === undefined) {
        if (!this.#exists(report.node)) continue;
        cluster ??= this.#addCluster(name);
        node = cluster.addNode(addr);
      }
      node.recent.add(observer, report);
      if (report.takenAtMs < oldestMs) continue;
      const { outcome, latencyMs, facts } = report.observation;
      // An agent reports a supervised process as running with a latency of 0, without a request.
      if ((outcome === "passed" || outcome === "degraded") && latencyMs > 0)
        cluster.addLatency(node, minute, latencyMs);
      // Only the `info` check reports a run ID. Other checks report a role without the replicas.
      if (facts?.["run_id"] !== undefined) cluster.addReplication(addr, facts, minute, report.takenAtMs);
    }
  }

  /** The series with its steps in progress as of `nowMs` on the wall clock. Undefined if nothing was recorded. */
  seriesOf({ cluster: name, addr }: MeasuredSubject, nowMs: number): Series | undefined {
    const cluster = this.#clusters.get(name);
    const series = (addr === "" ? cluster : cluster?.nodes.get(addr))?.series;
    series?.refresh(Math.floor(nowMs / SERIES_MINUTE_MS));
    return series;
  }

  /** The current lag of a replica, or the largest in a cluster. Undefined if unknown. */
  lagBytesOf({ cluster, addr }: MeasuredSubject): number | undefined {
    const nodes = this.#clusters.get(cluster)?.nodes;
    const checks = clusterConfig(this.#replica.state, cluster)?.checks ?? [];
    const everyMs = Math.max(0, ...checks.map((check) => (check.type === "info" ? check.everyMs : 0)));
    const sinceMs = this.#clock.monotonicMs() - 3 * everyMs - LAG_GRACE_MS;
    if (addr !== "") return nodes?.get(addr)?.lagBytes(sinceMs);
    let largest: number | undefined;
    for (const [each, node] of nodes ?? []) {
      const bytes = node.lagBytes(sinceMs);
      if (bytes !== undefined && bytes > (largest ?? -1) && this.#exists({ cluster, addr: each }))
        largest = bytes;
    }
    return largest;
  }

  recentChecksOf({ cluster, addr }: NodeRef): readonly RecentResult[] {
    return this.#clusters.get(cluster)?.nodes.get(addr)?.recent.list() ?? [];
  }

  latencyTotalsOf(cluster: string): Pick<ClusterMeasurements, "latencyCounts" | "latencySumMs"> | undefined {
    return this.#clusters.get(cluster);
  }

  /** Every series, each cluster before its nodes. */
  *all(): Iterable<MeasuredSubject & { readonly series: Series }> {
    for (const [cluster, { series, nodes }] of this.#clusters) {
      yield { cluster, addr: "", series };
      for (const [addr, node] of nodes) yield { cluster, addr, series: node.series };
    }
  }

  /** Replaces a series with saved bytes. The subject need not exist yet, because the log may still be replaying. */
  restore({ cluster: name, addr }: MeasuredSubject, bytes: Uint8Array): void {
    const cluster = this.#clusters.get(name) ?? this.#addCluster(name);
    (addr === "" ? cluster : (cluster.nodes.get(addr) ?? cluster.addNode(addr))).series.bytes.set(bytes);
  }

  /** The subjects that have measurements but are not in the state. */
  removed(): MeasuredSubject[] {
    const removed: MeasuredSubject[] = [];
    for (const subject of this.all()) if (!this.#exists(subject)) removed.push(subject);
    return removed;
  }

  forget({ cluster, addr }: MeasuredSubject): void {
    if (addr === "") this.#clusters.delete(cluster);
    else this.#clusters.get(cluster)?.removeNode(addr);
  }

  #exists(subject: MeasuredSubject): boolean {
    const { state } = this.#replica;
    return subject.addr === ""
      ? clusterConfig(state, subject.cluster) !== undefined
      : state.nodes.has(nodeKey(subject));
  }

  #addCluster(name: string): ClusterMeasurements {
    const cluster = new ClusterMeasurements();
    this.#clusters.set(name, cluster);
    return cluster;
  }
}
