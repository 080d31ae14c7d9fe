/**
 * Commands that record fences. A fence is stored in the record of the primary that the cluster had when it began, so the
 * next change of the primary ends it. Agents repeat their reports, and a repeat changes nothing.
 */
import { FENCE_CAUSE_TEXTS, fenceText } from "../../../common/display/fence-text.js";
import type { FenceReport, LoggedFence } from "../../../common/model/redis/fence.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { MAX_FENCES_PER_PRIMARY } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { FailoverRecord, FenceRecord } from "./model.js";
import type { CommandResult, StateView } from "../model.js";
import { createFenceRuns } from "../triggers/create-runs.js";
import { isNotifiedChange } from "./failover-events.js";
import { failoverReport, clusterFailovers } from "./failover-records.js";
import type { PrimaryRecord } from "./primary.js";
import { isOpenFence } from "./primary.js";

/** An agent's report. `sinceMs` is on the leader's clock. */
type NoteFenceCommand = { readonly type: "noteFence"; readonly fence: LoggedFence };

export function noteFence(context: ApplyContext, { fence: logged }: NoteFenceCommand): CommandResult {
  const { state, atMs } = context;
  const { cluster } = logged.node;
  const primaries = primariesOf(state, cluster);
  const fence = findFence(primaries, logged.id) ?? beginFence(context, primaries, logged);
  if (fence === undefined || !isOpenFence(fence)) return ACCEPTED;
  const next = primaries.find(({ end }) => end.atMs > fence.sinceMs);
  const untilMs = Math.min(fence.sinceMs + logged.durationMs, atMs);
  const hasResumed = logged.outcome === "primary" && untilMs < (next?.end.atMs ?? Infinity);
  if (hasResumed) endFence(context, cluster, fence, { atMs: untilMs, primary: fence.addr });
  else if (next !== undefined) endFenceBy(context, fence, next);
  return ACCEPTED;
}

/** The downtime that a recorded report proves. Null if the server was not the primary. */
export function fencedPeriodOf(
  state: Pick<StateView, "failovers" | "atMs">,
  { id, node, durationMs }: LoggedFence,
): { readonly fromMs: number; readonly untilMs: number } | null {
  const primaries = primariesOf(state, node.cluster);
  const fence = findFence(primaries, id);
  if (fence?.isPrimary !== true) return null;
  const next = primaries.find(({ end }) => end.atMs > fence.sinceMs);
  return {
    fromMs: fence.sinceMs,
    untilMs: Math.min(fence.sinceMs + durationMs, next?.end.atMs ?? state.atMs),
  };
}

/** The leader's finding about an open fence: it has ended without a report at `untilMs`, or it lasts (null). */
type ReviewFenceCommand = {
  readonly type: "reviewFence";
  readonly cluster: string;
  readonly id: string;
  readonly untilMs: number | null;
};

export function reviewFence(
  context: ApplyContext,
  { cluster, id, untilMs }: ReviewFenceCommand,
): CommandResult {
  const fence = findFence(primariesOf(context.state, cluster), id);
  if (fence === undefined || !isOpenFence(fence)) return refused("CONFLICT", `Fence ${id} has already ended`);
  if (untilMs !== null)
    endFence(context, cluster, fence, { atMs: Math.max(untilMs, fence.sinceMs), primary: fence.addr });
  else if (fence.isNotified !== true) {
    replaceFence(context, cluster, { ...fence, isNotified: true });
    createFenceRuns(context, reportOf(cluster, fence, null));
  }
  return ACCEPTED;
}

/** Ends the fences of the previous primary when a change has completed. */
export function endFencesBy(context: ApplyContext, change: PrimaryRecord): void {
  const previous = primariesOf(context.state, change.cluster).at(-2);
  for (const fence of previous?.fences?.filter(isOpenFence) ?? []) endFenceBy(context, fence, change);
}

/** Stores and announces a new fence. Undefined if the cluster has never had a primary. */
function beginFence(
  context: ApplyContext,
  primaries: readonly PrimaryRecord[],
  { id, node: { cluster, addr }, reason, ...logged }: LoggedFence,
): FenceRecord | undefined {
  const { state, atMs } = context;
  const sinceMs = Math.min(Math.max(0, logged.sinceMs), atMs);
  const current = primaries.findLast(({ end }) => end.atMs <= sinceMs);
  const record = current ?? primaries[0];
  if (record === undefined) return undefined;
  // A switchover demotes the primary on purpose, and reports its own write pause.
  const isDemotion = (change: FailoverRecord): boolean =>
    change.cluster === cluster &&
    change.from === addr &&
    change.beganAtMs <= sinceMs &&
    sinceMs <= (change.end?.atMs ?? atMs);
  const isPlanned =
    (reason === "replaced" || reason === "external") && [...state.failovers.values()].some(isDemotion);
  const isPrimary = !isPlanned && addr === (current?.to ?? record.replaced);
  const fence = { id, addr, reason, sinceMs, isPrimary };
  const fences = [...(record.fences ?? []), fence];
  const firstEnded = fences.findIndex((each) => !isOpenFence(each));
  if (fences.length > MAX_FENCES_PER_PRIMARY) fences.splice(Math.max(0, firstEnded), 1);
  state.failovers.set(record.id, { ...record, fences });
  const message = isPrimary
    ? fenceText(reportOf(cluster, fence, null), atMs).text
    : `${cluster}: ${addr} was fenced at ${formatUtcTime(sinceMs, atMs)}, so that it cannot act as a second primary. Reason: ${FENCE_CAUSE_TEXTS[reason]}.`;
  const data = { id, reason, since: new Date(sinceMs).toISOString(), isPrimary };
  context.emit({ type: "fence.started", cluster, addr, message, data });
  return fence;
}

function endFenceBy(context: ApplyContext, fence: FenceRecord, change: PrimaryRecord): void {
  const hasOwnMessage = isNotifiedChange(failoverReport(context.state, change));
  endFence(context, change.cluster, fence, { atMs: change.end.atMs, primary: change.to }, !hasOwnMessage);
}

function endFence(
  context: ApplyContext,
  cluster: string,
  fence: FenceRecord,
  end: NonNullable<FenceReport["end"]>,
  notifies = true,
): void {
  const { id, addr, reason, sinceMs } = fence;
  replaceFence(context, cluster, { ...fence, untilMs: end.atMs });
  const report = reportOf(cluster, fence, end);
  const since = new Date(sinceMs).toISOString();
  const data = { id, reason, since, durationMs: end.atMs - sinceMs, primary: end.primary };
  context.emit({ type: "fence.ended", cluster, addr, message: fenceText(report, context.atMs).text, data });
  if (notifies) createFenceRuns(context, report);
}

/** The completed changes of a cluster's primary, oldest first. */
export function primariesOf(state: Pick<StateView, "failovers">, cluster: string): readonly PrimaryRecord[] {
  return [...clusterFailovers(state, cluster)].filter(
    (record): record is PrimaryRecord => record.end?.isDone === true,
  );
}

function findFence(primaries: readonly PrimaryRecord[], id: string): FenceRecord | undefined {
  return primaries.flatMap(({ fences = [] }) => fences).find((fence) => fence.id === id);
}

function replaceFence({ state }: ApplyContext, cluster: string, fence: FenceRecord): void {
  for (const record of primariesOf(state, cluster)) {
    const { fences = [] } = record;
    const at = fences.findIndex(({ id }) => id === fence.id);
    if (at !== -1) state.failovers.set(record.id, { ...record, fences: fences.with(at, fence) });
  }
}

function reportOf(
  cluster: string,
  { id, addr, reason, sinceMs }: FenceRecord,
  end: FenceReport["end"],
): FenceReport {
  return { id, cluster, addr, reason, sinceMs, end };
}
