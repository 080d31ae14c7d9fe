/** Decides which nodes this coordinator probes itself: those that an observer suspects, and those without reports. */
import type { ReplicatedConfig } from "../../common/config/model.js";
import { scheduledChecks } from "../../common/config/node-checks.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { NodeKey } from "../../common/model/node.js";
import type { NodeRecord } from "../state/model.js";
import type { DeciderContext } from "./context.js";
import type { ReportStore } from "../evidence/report-store.js";
import { STABLE_SWEEP_MS } from "./node-tracker.js";
import type { TrackedNode } from "./node-tracker.js";
import type { Verdict } from "./verdict.js";

export const PROBE_MS = 5_000;
/** A probe that is still needed is renewed this long before it ends. */
const RENEW_MS = 1_000;
/**
 * The most nodes that are probed concurrently only because no observer reports on them. When the agents on an
 * overloaded host abstain, a coordinator that took over all their checks would add to the overload.
 */
const SILENT_PROBES_MAX = 64;
/** While other silent nodes wait for a slot, a node is not probed again within this time. Milliseconds. */
const SILENT_COOLDOWN_MS = 30_000;

export class ProbePlanner {
  readonly #context: DeciderContext;
  readonly #reports: ReportStore;
  /** The nodes being probed for lack of reports (silent nodes), with the end time of each probe. */
  readonly #silentProbes = new Map<NodeKey, number>();
  /** When a silent node last found all slots occupied. */
  #fullAtMs = -Infinity;

  constructor(context: DeciderContext, reports: ReportStore) {
    this.#context = context;
    this.#reports = reports;
  }

  /** Returns whether to start or renew a probe of the node now, and if so records it. */
  claim(key: NodeKey, tracked: TrackedNode, verdict: Verdict, nowMs: number): boolean {
    const { revision } = this.#context.state.config;
    if (tracked.probedUntilMs - nowMs > RENEW_MS && tracked.probedRevision === revision) return false;
    // No probe can add to the proof of an exit.
    if (verdict.isConclusive && !verdict.isProbeWanted) return false;
    const isSuspected = verdict.isSuspect || nowMs - this.#reports.overdueAtMs(key) < RENEW_MS;
    const isGranted = isSuspected || (verdict.isProbeWanted && this.#takeSilentSlot(key, tracked, nowMs));
    if (!isGranted) return false;
    tracked.probedUntilMs = nowMs + PROBE_MS;
    tracked.probedRevision = revision;
    return true;
  }

  #takeSilentSlot(key: NodeKey, { probedUntilMs }: TrackedNode, nowMs: number): boolean {
    for (const [probed, untilMs] of this.#silentProbes)
      if (untilMs <= nowMs) this.#silentProbes.delete(probed);
    const isFull = this.#silentProbes.size >= SILENT_PROBES_MAX && !this.#silentProbes.has(key);
    if (isFull) this.#fullAtMs = nowMs;
    const areOthersWaiting = nowMs - this.#fullAtMs < STABLE_SWEEP_MS;
    if (isFull || (areOthersWaiting && nowMs - probedUntilMs < SILENT_COOLDOWN_MS)) return false;
    this.#silentProbes.set(key, nowMs + PROBE_MS);
    return true;
  }
}

export function scheduledNode(
  record: NodeRecord,
  cluster: ClusterConfig,
  config: ReplicatedConfig,
): ScheduledNode {
  return {
    node: { cluster: record.cluster, addr: record.addr },
    epoch: record.epoch,
    clusterType: cluster.type,
    checks: scheduledChecks(config, cluster, record),
  };
}
