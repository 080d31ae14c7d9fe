/** Turns failover records into reports. The outcomes are stored: "under way" is in progress, "undone" is aborted. */
import { BY_ADOPTION, BY_INITIAL_PRIMARY, BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import type { FailoverKind, FailoverReport } from "../../../common/model/redis/failover.js";
import type { FailoverRecord } from "./model.js";
import type { StateView } from "../model.js";
import { clusterFailovers } from "./failover-records.js";

type History = Pick<StateView, "failovers">;

export function failoverReport(state: History, record: FailoverRecord): FailoverReport {
  const { id, cluster, to, end, confirmedWrites } = record;
  const oldPrimary = previousPrimary(state, record);
  return {
    id,
    cluster,
    kind: kindOf(record, oldPrimary),
    ...(record.by === BY_OBSERVATION ? { isObserved: true } : {}),
    outcome: end === null ? "under way" : end.isDone ? "done" : "undone",
    from: oldPrimary,
    to,
    atMs: end?.atMs ?? record.beganAtMs,
    pauseMs: end?.pauseMs ?? null,
    reason: record.reason ?? "",
    note: end?.note ?? "",
    lostBytes: record.lostBytes ?? null,
    ...(confirmedWrites === undefined ? {} : { confirmedWrites }),
    backups: record.backups ?? [],
  };
}

/**
 * The primary before a change. `record.from` is set only for a switchover, and older records lack `replaced`. The
 * fallback is the target of the cluster's previous completed change.
 */
export function previousPrimary(state: History, record: FailoverRecord): string | null {
  const recorded = record.from ?? record.replaced;
  if (recorded !== undefined) return recorded;
  let previous: string | null = null;
  for (const { id, to, end, isExpired } of clusterFailovers(state, record.cluster)) {
    if (id === record.id) return previous;
    if (end?.isDone === true) previous = isExpired === true ? null : to;
  }
  return null;
}

/** "adopted": the roles were changed outside clusterduck. "resumed": the same server is the primary again. */
function kindOf({ by, from: switchoverFrom, to }: FailoverRecord, previous: string | null): FailoverKind {
  if (by === BY_INITIAL_PRIMARY || (by === BY_OBSERVATION && previous === null)) return "initial";
  if (by === BY_ADOPTION) return "adopted";
  if (previous === to) return "resumed";
  return switchoverFrom === null ? "failover" : "switchover";
}
