import { CLUSTER_TYPES, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { Replica } from "../../../coordinator/replica/replica.js";
import type { ReplicatedLog } from "../../../coordinator/log/replicated-log.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { definitionOf } from "../../../coordinator/state/commands.js";
import { clusterConfig } from "../../../coordinator/state/state.js";
import type { Checklist } from "./checklist.js";
import { ClusterMonitor } from "./cluster-monitor.js";
import type { MonitorOptions } from "./cluster-monitor.js";
import { blocker } from "./item.js";
import type { ReadinessItem } from "./item.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";

export type ReadinessOptions = Omit<MonitorOptions, "replica" | "signal"> & {
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  /** The coordinator has been running without Redis clusters, so no earlier leader has reported on them. */
  readonly isLate?: boolean;
};

/** An inspection opens connections from every coordinator, so those after a mass failure must not compete with it. */
const INSPECTION_RATE = { perSecond: 4, burst: 8 };

/**
 * Checks whether automatic failover would work: on request for any cluster, and continuously for the clusters with
 * `failover: auto` or `observe` on the leader. Results stay in memory; nothing is written to the log.
 */
export class Readiness {
  readonly #options: MonitorOptions & ReadinessOptions;
  readonly #monitors = new Map<string, ClusterMonitor>();
  readonly #closing = new AbortController();
  readonly #unsubscribe: readonly (() => void)[];

  constructor(options: ReadinessOptions) {
    const { signal } = this.#closing;
    const inspections = new TokenBucket(INSPECTION_RATE);
    const reserveInspectionMs = (): number => inspections.reserve(options.clock.monotonicMs(), Infinity) ?? 0;
    this.#options = { ...options, signal, reserveInspectionMs, clusterCount: () => this.#monitors.size };
    this.#unsubscribe = [
      options.log.onLeadership(() => this.#syncMonitors(true)),
      options.replica.onApplied(({ command, result }) => {
        if (command !== null && result.isAccepted) this.#onCommand(command);
      }),
    ];
    this.#syncMonitors(options.isLate !== true);
  }

  /** Evaluates a cluster now, with every probe. Status shows the result too. */
  async check({ name, type }: ClusterConfig): Promise<Checklist> {
    if (CLUSTER_TYPES[type].hasFailover)
      return (this.#monitors.get(name) ?? new ClusterMonitor(name, this.#options)).checkNow();
    const finding = blocker(
      `The cluster has type ${type}: only Redis clusters fail over`,
      "Name a cluster of type redis. To list the clusters: duckctl clusters list",
    );
    return { primary: null, wouldPromote: null, items: [{ ...finding, check: "mode", nodes: [] }] };
  }

  /** The problems that `duckctl status` reports for a cluster. */
  problemsOf(cluster: string): readonly ReadinessItem[] {
    return this.#monitors.get(cluster)?.problems ?? [];
  }

  /** The clusters whose problems this coordinator has not determined since its election. */
  uncheckedClusters(): readonly string[] {
    return [...this.#monitors].flatMap(([name, { isIncomplete }]) => (isIncomplete ? name : []));
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#closing.abort();
    for (const monitor of this.#monitors.values()) monitor.stop();
  }

  #onCommand(command: Command): void {
    const { state } = this.#options.replica;
    const notify = (clusters: Iterable<string>, change: Parameters<ClusterMonitor["notify"]>[0]): void => {
      for (const cluster of clusters) this.#monitors.get(cluster)?.notify(change);
    };
    if (command.type === "applyConfig") this.#syncMonitors();
    if (this.#monitors.size === 0) return;
    const all = this.#monitors.keys();
    if (command.type === "applyConfig") notify(all, "config");
    else if (command.type === "cut")
      notify(new Set(command.transitions.map(({ node }) => node.cluster)), "nodes");
    else if (command.type === "endFailover")
      notify([state.failovers.get(command.id)?.cluster ?? ""], "nodes");
    else if (command.type === "addNode" || command.type === "removeNode" || command.type === "setOverlay")
      notify([command.node.cluster], "nodes");
    else if (definitionOf(command).updates.includes("agents")) notify(all, "agents");
  }

  /** Keeps one monitor per cluster with `failover: auto` or `observe` on the leader, and none elsewhere. */
  #syncMonitors(isElection = false): void {
    const { replica, log } = this.#options;
    const isWanted = (name: string): boolean =>
      log.leadership().isLeader && plansFailover(clusterConfig(replica.state, name)?.failover);
    for (const [name, monitor] of this.#monitors) {
      if (isWanted(name)) continue;
      monitor.stop();
      this.#monitors.delete(name);
    }
    for (const name of Object.keys(replica.state.config.value.clusters)) {
      if (!isWanted(name) || this.#monitors.has(name)) continue;
      const monitor = new ClusterMonitor(name, this.#options);
      this.#monitors.set(name, monitor);
      monitor.isIncomplete = isElection;
      monitor.start();
    }
  }
}
