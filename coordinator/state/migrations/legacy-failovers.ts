/** What a failover stores and reports at lower feature levels. Old log entries must replay as they did, so this never changes. */
import { nodeKey } from "../../../common/model/node.js";
import { BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { ApplyContext } from "../context.js";
import { inPlaceOf } from "../failover/failover-records.js";
import type { DatasetBackup, FailoverEnd, FailoverRecord } from "../failover/model.js";
import { allows } from "../features.js";
import type { Feature } from "../features.js";
import type { StateView } from "../model.js";
import { createRuns } from "../triggers/create-runs.js";

/** The feature from which `beginFailover` stores each optional field. */
const FIELDS_SINCE = [
  ["replaced", "replicationEvidence"],
  ["reason", "replicationEvidence"],
  ["isForStall", "leaseTerms"],
  ["isInterim", "safetyCore"],
  ["ignoresOverride", "unattendedFailover"],
  ["hasPriorityZero", "unattendedFailover"],
] as const satisfies readonly (readonly [keyof FailoverRecord, Feature])[];

/** A new record as the coordinators of the current feature level store it. */
export function withoutNewerFields(
  state: Pick<StateView, "featureLevel">,
  record: FailoverRecord,
): FailoverRecord {
  const stored = { ...record };
  for (const [field, feature] of FIELDS_SINCE) if (!allows(state, feature)) delete stored[field];
  return stored;
}

/** `reportBegin` below `failoverReports`. */
export function legacyReportBegin(
  context: ApplyContext,
  { id, cluster, from, to, by }: FailoverRecord,
): void {
  if (!allows(context.state, "conditions")) return;
  const message = `Promoting ${to} to primary of "${cluster}"${inPlaceOf(from)}`;
  context.emit({ type: "failover.started", cluster, addr: to, message, data: { id, from, to, by } });
}

/** `reportEnd` below `failoverReports`. */
export function legacyReportEnd(
  context: ApplyContext,
  { id, cluster, from, to, by }: FailoverRecord,
  { end, isNewPrimary }: { readonly end: Omit<FailoverEnd, "atMs">; readonly isNewPrimary: boolean },
): void {
  const { state } = context;
  const note = end.note === "" ? "" : `: ${end.note}`;
  const message = end.isDone
    ? `${to} is now the primary of "${cluster}"${inPlaceOf(from)}${note}`
    : `${to} did not become the primary of "${cluster}"${note}`;
  context.emit({ type: "failover", cluster, addr: to, message, data: { id, from, to, ...end } });
  if (!end.isDone || !isNewPrimary || by === BY_OBSERVATION || !allows(state, "primaryTriggers")) return;
  const primary = state.nodes.get(nodeKey({ cluster, addr: to }));
  if (primary === undefined) return;
  const cause = `new primary${inPlaceOf(from)}`;
  const node = { cluster, addr: to, from: primary.state, to: primary.state, cause };
  createRuns(context, [{ type: "primary", cluster, node }]);
}

/** `reportLoss` below `failoverReports`. */
export function legacyReportLoss(
  context: ApplyContext,
  { id, cluster, to }: FailoverRecord,
  lostBytes: number,
  backup: DatasetBackup | undefined,
): void {
  if (lostBytes === 0 && backup === undefined) return;
  const message = `${formatBytes(lostBytes)} of writes never reached ${to}`;
  const data = { id, ...(lostBytes === 0 ? {} : { lostBytes }), ...(backup === undefined ? {} : { backup }) };
  context.emit({ type: "failover", cluster, addr: to, message, data });
}
