/** Appends the status changes that a log entry caused to the availability histories. */
import { BY_ROLLING_RESTART } from "../../../common/model/redis/failover.js";
import { nodeKey } from "../../../common/model/node.js";
import { MAX_AVAILABILITY_SIZE, OWN_AVAILABILITY_SIZE, SHARED_AVAILABILITY_SIZE } from "../bounds.js";
import type { Command } from "../commands.js";
import type { ApplyContext } from "../context.js";
import { failoverInProgress } from "../failover/failover-records.js";
import { fencedPeriodOf } from "../failover/fences.js";
import { allows } from "../features.js";
import type { AvailabilityRecord } from "./model.js";
import type { StateView } from "../model.js";
import { allAddrs, clusterConfig } from "../state.js";
import {
  compactHistory,
  historySize,
  latestStatus,
  NO_HISTORY,
  extendedBackTo,
  withDowntime,
  withoutExpired,
  withStatus,
} from "./history.js";
import type { StoredStatus } from "./history.js";
import { clusterAvailability, isAvailable, nodeAvailability } from "./status.js";

type Histories = Map<string, AvailabilityRecord>;

/** A compaction frees a quarter of the size, so that not every change needs one. */
const COMPACTED_SHARE = 0.75;

/** Runs after the derived changes of every command, and looks only at the nodes and clusters that it affected. */
export function trackAvailability(context: ApplyContext, command: Command): void {
  const { state } = context;
  if (!allows(state, "availability")) return;
  const touched = new Map(
    context.changes().map(([name, { wasActive }]) => [name, [...wasActive.keys()].sort()]),
  );
  // The history starts when the feature level is reached.
  if (command.type === "raiseFeatureLevel")
    for (const name of Object.keys(state.config.value.clusters))
      touched.set(name, [...allAddrs(state, name)]);
  if (command.type === "endFailover") trackWritePause(context, command.id);
  for (const [cluster, addrs] of touched)
    for (const addr of addrs) {
      const key = nodeKey({ cluster, addr });
      const node = state.nodes.get(key);
      if (node === undefined) store(state.nodeAvailability, key, null);
      else append(context, state.nodeAvailability, key, nodeAvailability(node));
    }
  for (const cluster of new Set([...touched.keys(), ...untouchedClustersOf(context, command)])) {
    if (clusterConfig(state, cluster) === undefined) store(state.clusterAvailability, cluster, null);
    else append(context, state.clusterAvailability, cluster, clusterStatus(state, cluster));
  }
  if (allows(state, "fenceReports")) trackPastDowntime(context, command);
}

/** Writes stop before a primary is marked down, and a fence may be reported long after it has ended. */
function trackPastDowntime(context: ApplyContext, command: Command): void {
  const { state, index, atMs } = context;
  const overwrite = (cluster: string, status: "down" | "fenced", fromMs: number, untilMs: number): void => {
    const stored = state.clusterAvailability.get(cluster);
    const mayExtend = allows(state, "earlyDowntime") && clusterConfig(state, cluster) !== undefined;
    const before = mayExtend ? extendedBackTo(stored ?? NO_HISTORY, fromMs) : stored;
    if (before === undefined) return;
    storeBounded(
      context,
      state.clusterAvailability,
      cluster,
      withDowntime(before, status, { fromMs, untilMs }),
    );
  };
  if (command.type === "noteFence") {
    const period = fencedPeriodOf(state, command.fence);
    if (period !== null) overwrite(command.fence.node.cluster, "fenced", period.fromMs, period.untilMs);
  }
  const failover = command.type === "endFailover" ? state.failovers.get(command.id) : undefined;
  if (failover?.end?.index === index && failover.from === null && failover.end.pauseMs !== null)
    overwrite(failover.cluster, "down", atMs - Math.ceil(failover.end.pauseMs), atMs);
}

/** A check can see that a switchover has demoted the primary before the switchover ends. That is not an outage. */
function clusterStatus(state: StateView, cluster: string): StoredStatus {
  const status = clusterAvailability(state, cluster);
  const from = status === "down" ? (failoverInProgress(state, cluster)?.from ?? null) : null;
  const demoted = from === null ? undefined : state.nodes.get(nodeKey({ cluster, addr: from }));
  return demoted?.role === "replica" ? "paused" : status;
}

/** The clusters whose status a command can change without changing a node. */
function untouchedClustersOf({ state }: ApplyContext, command: Command): readonly string[] {
  if (command.type === "applyConfig") return [...state.clusterAvailability.keys()];
  if (command.type === "beginFailover" || command.type === "reviewFence") return [command.cluster];
  if (command.type === "noteFence") return [command.fence.node.cluster];
  const failover = command.type === "endFailover" ? state.failovers.get(command.id) : undefined;
  return failover === undefined ? [] : [failover.cluster];
}

/** A switchover pauses writes without a state change, so the measured pause is recorded when the switchover ends. */
function trackWritePause(context: ApplyContext, id: string): void {
  const { state, index, atMs } = context;
  const failover = state.failovers.get(id);
  if (failover?.end?.index !== index || failover.from === null || failover.end.pauseMs === null) return;
  const { cluster, end } = failover;
  if (!isAvailable(latestStatus(state.clusterAvailability.get(cluster) ?? NO_HISTORY))) return;
  const status = failover.by === BY_ROLLING_RESTART ? "maintenance" : "paused";
  append(context, state.clusterAvailability, cluster, status, atMs - Math.ceil(end.pauseMs ?? 0));
}

function append(
  context: ApplyContext,
  histories: Histories,
  key: string,
  status: StoredStatus,
  sinceMs = context.atMs,
): void {
  const before = histories.get(key) ?? NO_HISTORY;
  if (latestStatus(before) === status) return;
  storeBounded(context, histories, key, withStatus(before, status, sinceMs));
}

function storeBounded(
  { state, atMs }: ApplyContext,
  histories: Histories,
  key: string,
  changed: AvailabilityRecord,
): void {
  const record = withoutExpired(changed, state.dataGaps, atMs);
  const size = historySize(record);
  const limit =
    sharedSizeOf(histories) < SHARED_AVAILABILITY_SIZE ? MAX_AVAILABILITY_SIZE : OWN_AVAILABILITY_SIZE;
  const compactedSize = Math.floor(size * COMPACTED_SHARE);
  store(histories, key, size > limit ? compactHistory(record, compactedSize, state.dataGaps, atMs) : record);
}

/** Caches the results of `sharedSizeOf`. It is not part of the replicated state. */
const sharedSizes = new WeakMap<Histories, number>();

/** How much of the shared space the histories use. */
function sharedSizeOf(histories: Histories): number {
  let size = sharedSizes.get(histories);
  if (size !== undefined) return size;
  size = 0;
  for (const record of histories.values()) size += excessOf(record);
  sharedSizes.set(histories, size);
  return size;
}

function excessOf(record: AvailabilityRecord | null | undefined): number {
  return Math.max(0, historySize(record ?? NO_HISTORY) - OWN_AVAILABILITY_SIZE);
}

/** Replaces a history, or deletes it if `record` is null. */
function store(histories: Histories, key: string, record: AvailabilityRecord | null): void {
  sharedSizes.set(histories, sharedSizeOf(histories) - excessOf(histories.get(key)) + excessOf(record));
  if (record === null) histories.delete(key);
  else histories.set(key, record);
}
