/** Queries on the history of primary changes, and on the predictions of `failover: observe`. */
import { BY_ADOPTION, BY_INITIAL_PRIMARY, BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import type { FailoverKind, FailoverReport } from "../../../common/model/redis/failover.js";
import { GroupedMap } from "../grouped-map.js";
import type { StateView } from "../model.js";
import type { FailoverRecord, Prediction, NewPrediction } from "./model.js";

/** The failover records by ID, indexed by cluster. Every lease, vote and route looks up its cluster's records. */
export class FailoverRecords extends Map<string, FailoverRecord> {
  readonly #byCluster = new GroupedMap<string, FailoverRecord>();

  static from(records: Iterable<readonly [string, FailoverRecord]>): FailoverRecords {
    const indexed = new FailoverRecords();
    for (const [id, record] of records) indexed.set(id, record);
    return indexed;
  }

  ofCluster(name: string): Iterable<FailoverRecord> {
    return this.#byCluster.of(name).values();
  }

  override set(id: string, record: FailoverRecord): this {
    this.#byCluster.set(record.cluster, id, record);
    return super.set(id, record);
  }

  override delete(id: string): boolean {
    this.#byCluster.delete(this.get(id)?.cluster ?? "", id);
    return super.delete(id);
  }
}

/** A cluster's failover records, oldest first. */
export function clusterFailovers(
  { failovers }: Pick<StateView, "failovers">,
  cluster: string,
): Iterable<FailoverRecord> {
  if (failovers instanceof FailoverRecords) return failovers.ofCluster(cluster);
  return [...failovers.values()].filter((record) => record.cluster === cluster);
}

export function failoverInProgress(
  state: Pick<StateView, "failovers">,
  cluster: string,
): FailoverRecord | undefined {
  for (const record of clusterFailovers(state, cluster)) if (record.end === null) return record;
  return undefined;
}

/** The outcomes are stored: "under way" is in progress, "undone" is aborted. */
export function failoverReport(state: Pick<StateView, "failovers">, record: FailoverRecord): FailoverReport {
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
export function previousPrimary(state: Pick<StateView, "failovers">, record: FailoverRecord): string | null {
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

/** The decision about the current outage of a cluster's primary. */
export function openDecision(
  { predictions }: Pick<StateView, "predictions">,
  cluster: string,
): Prediction | undefined {
  return predictions.findLast(
    (each) => each.end === null && each.cluster === cluster && each.action !== "fence",
  );
}

/** An outage has one decision. Only a decision to wait can be revised. */
export function isNewPrediction(
  state: Pick<StateView, "predictions">,
  { cluster, action, fenceId }: NewPrediction,
): boolean {
  if (action === "fence") return !state.predictions.some((each) => each.fenceId === fenceId);
  const open = openDecision(state, cluster);
  return open === undefined || (open.action === "wait" && action === "failover");
}

/** Completes a text about a new primary. */
export function inPlaceOf(from: string | null): string {
  return from === null ? "" : `, in place of ${from}`;
}
