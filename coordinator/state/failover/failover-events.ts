/** The events and trigger runs that report a change of the primary. */
import { failoverText } from "../../../common/display/failover-text.js";
import { BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import type { FailoverReport } from "../../../common/model/redis/failover.js";
import { nodeKey } from "../../../common/model/node.js";
import type { ApplyContext } from "../context.js";
import { failoverReport, inPlaceOf } from "./failover-records.js";
import { allows } from "../features.js";
import { legacyReportBegin, legacyReportEnd, legacyReportLoss } from "../migrations/legacy-failovers.js";
import type { DatasetBackup, FailoverEnd, FailoverRecord } from "./model.js";
import { createFailoverRuns, createRuns } from "../triggers/create-runs.js";

export function reportBegin(context: ApplyContext, record: FailoverRecord): void {
  if (record.by === BY_OBSERVATION) return;
  if (!allows(context.state, "failoverReports")) return legacyReportBegin(context, record);
  const { id, from, to, by } = record;
  emit(context, "failover.started", record, { id, from, to, by });
}

export function reportEnd(
  context: ApplyContext,
  record: FailoverRecord,
  { end, isNewPrimary }: { readonly end: Omit<FailoverEnd, "atMs">; readonly isNewPrimary: boolean },
): void {
  const { state } = context;
  if (!allows(state, "failoverReports")) return legacyReportEnd(context, record, { end, isNewPrimary });
  const { id, cluster, from, to } = record;
  emit(context, "failover", record, { id, from, to, ...end });
  if (!end.isDone) return;
  const failover = failoverReport(state, record);
  const primary = state.nodes.get(nodeKey({ cluster, addr: to }));
  // A trigger may move an address or reconfigure clients, which is still the job of the observed tool.
  if (isNewPrimary && failover.isObserved !== true && primary !== undefined) {
    const cause = `new primary${inPlaceOf(from)}`;
    const node = { cluster, addr: to, from: primary.state, to: primary.state, cause };
    createRuns(context, [{ type: "primary", cluster, node, failover }]);
  }
  if (isNotifiedChange(failover)) createFailoverRuns(context, failover);
}

/** Operators cause switchovers and manual role changes themselves. A primary that resumes is reported by its fence. */
export function isNotifiedChange({ kind, lostBytes, backups, confirmedWrites }: FailoverReport): boolean {
  const mayLackWrites = (confirmedWrites?.proof ?? "complete") !== "complete";
  return kind === "failover" || mayLackWrites || (lostBytes ?? 0) > 0 || backups.length > 0;
}

/** Reports lost writes or a backup. Both may become known long after the change, when the old primary returns. */
export function reportLoss(
  context: ApplyContext,
  before: FailoverRecord,
  lostBytes: number,
  backup: DatasetBackup | undefined,
): void {
  const { state } = context;
  if (!allows(state, "failoverReports")) return legacyReportLoss(context, before, lostBytes, backup);
  if ((lostBytes === 0 || lostBytes === before.lostBytes) && backup === undefined) return;
  const { id } = before;
  const record = state.failovers.get(id) ?? before;
  emit(context, "failover", record, {
    id,
    ...(lostBytes === 0 ? {} : { lostBytes }),
    ...(backup === undefined ? {} : { backup }),
  });
  if (record.end !== null) createFailoverRuns(context, failoverReport(state, record));
}

/** Emits an event with the standard summary. */
function emit(
  context: ApplyContext,
  type: "failover" | "failover.started",
  record: FailoverRecord,
  data: Readonly<Record<string, unknown>>,
): void {
  const report = failoverReport(context.state, record);
  const { cluster, kind, from, to, reason } = report;
  const message = failoverText(report, context.atMs);
  context.emit({ type, cluster, addr: to, message, data: { ...data, kind, from, to, reason } });
}
