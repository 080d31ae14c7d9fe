/** Turns stored failover records into reports. */
import { BY_ADOPTION, BY_INITIAL_PRIMARY } from "../../../common/model/failover.js";
import type { FailoverKind, FailoverReport } from "../../../common/model/failover.js";
import type { FailoverRecord, StateView } from "../model.js";

type History = Pick<StateView, "failovers">;

export function failoverReport(state: History, record: FailoverRecord): FailoverReport {
  const { id, cluster, to, end } = record;
  const from = previousPrimary(state, record);
  return {
    id,
    cluster,
    kind: kindOf(record, from),
    outcome: end === null ? "under way" : end.isDone ? "done" : "undone",
    from,
    to,
    atMs: end?.atMs ?? record.beganAtMs,
    pauseMs: end?.pauseMs ?? null,
    reason: record.reason ?? "",
    note: end?.note ?? "",
    lostBytes: record.lostBytes ?? null,
    backups: record.backups ?? [],
  };
}

/** Older records name the previous primary only for a switchover. Otherwise the completed record before them has it. */
export function previousPrimary(state: History, record: FailoverRecord): string | null {
  const recorded = record.from ?? record.replaced;
  if (recorded !== undefined) return recorded;
  let previous: string | null = null;
  for (const { id, cluster, to, end } of state.failovers.values()) {
    if (id === record.id) return previous;
    if (cluster === record.cluster && end?.isDone === true) previous = to;
  }
  return null;
}

function kindOf({ by, from, to }: FailoverRecord, previous: string | null): FailoverKind {
  if (by === BY_INITIAL_PRIMARY) return "initial";
  if (by === BY_ADOPTION) return "adopted";
  if (previous === to) return "resumed";
  return from === null ? "failover" : "switchover";
}
