/** The events and trigger runs that report a change of the primary. */
import { failoverText } from "../../../common/display/failover-text.js";
import { BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import type { FailoverReport } from "../../../common/model/redis/failover.js";
import { nodeKey } from "../../../common/model/node.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { ApplyContext } from "../context.js";
import { failoverReport } from "./failover-records.js";
import { allows } from "../features.js";
import type { DatasetBackup, FailoverEnd, FailoverRecord } from "./model.js";
import { createFailoverRuns, createRuns } from "../triggers/create-runs.js";

export function reportBegin(context: ApplyContext, record: FailoverRecord): void {
  if (!allows(context.state, "conditions") || record.by === BY_OBSERVATION) return;
  const { id, cluster, from, to, by } = record;
  emit(context, "failover.started", record, {
    message: `Promoting ${to} to primary of "${cluster}"${inPlaceOf(from)}`,
    data: { id, from, to, by },
  });
}

export function reportEnd(
  context: ApplyContext,
  record: FailoverRecord,
  { end, isNewPrimary }: { readonly end: Omit<FailoverEnd, "atMs">; readonly isNewPrimary: boolean },
): void {
  const { state } = context;
  const { id, cluster, from, to } = record;
  const note = end.note === "" ? "" : `: ${end.note}`;
  emit(context, "failover", record, {
    message: end.isDone
      ? `${to} is now the primary of "${cluster}"${inPlaceOf(from)}${note}`
      : `${to} did not become the primary of "${cluster}"${note}`,
    data: { id, from, to, ...end },
  });
  if (!end.isDone) return;
  const failover = failoverReport(state, record);
  const primary = state.nodes.get(nodeKey({ cluster, addr: to }));
  // A trigger may move an address or reconfigure clients, which is still the job of the observed tool.
  if (
    isNewPrimary &&
    failover.isObserved !== true &&
    primary !== undefined &&
    allows(state, "primaryTriggers")
  ) {
    const cause = `new primary${inPlaceOf(from)}`;
    const node = { cluster, addr: to, from: primary.state, to: primary.state, cause };
    const details = allows(state, "failoverReports") ? { failover } : {};
    createRuns(context, [{ type: "primary", cluster, node, ...details }]);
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
  const { id, to } = before;
  const record = state.failovers.get(id) ?? before;
  const isRepeat = allows(state, "failoverReports") && lostBytes === before.lostBytes;
  if ((lostBytes === 0 || isRepeat) && backup === undefined) return;
  emit(context, "failover", record, {
    message: `${formatBytes(lostBytes)} of writes never reached ${to}`,
    data: { id, ...(lostBytes === 0 ? {} : { lostBytes }), ...(backup === undefined ? {} : { backup }) },
  });
  if (record.end !== null) createFailoverRuns(context, failoverReport(state, record));
}

/** Emits an event with the standard summary. Below `failoverReports` it emits `base`, as older coordinators do. */
function emit(
  context: ApplyContext,
  type: "failover" | "failover.started",
  record: FailoverRecord,
  base: { readonly message: string; readonly data: Readonly<Record<string, unknown>> },
): void {
  const event = { type, cluster: record.cluster, addr: record.to, ...base };
  if (!allows(context.state, "failoverReports")) {
    context.emit(event);
    return;
  }
  const report = failoverReport(context.state, record);
  const { kind, from, to, reason } = report;
  const data = { ...base.data, kind, from, to, reason };
  context.emit({ ...event, message: failoverText(report, context.atMs), data });
}

function inPlaceOf(from: string | null): string {
  return from === null ? "" : `, in place of ${from}`;
}
