import { timestampMs } from "@bufbuild/protobuf/wkt";

import { formatOutage } from "../../common/text/duration.js";
import {
  formatBackup,
  formatConfirmedWrites,
  formatLoss,
  stepsBesideBackups,
} from "../../common/display/failover-text.js";
import { BY_OBSERVATION, isAutomatic } from "../../common/model/redis/failover.js";
import type { Failover } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { stateLabel } from "./paint.js";

/** The summary of a change of the primary, its details, and each step with its time. */
export function describeFailover(failover: Failover): string {
  const { by, reason, note, began, steps, backups, confirmedWrites } = failover;
  // Fencing starts before the change is recorded.
  const startMs = Math.min(
    ...[began, steps[0]?.at].flatMap((at) => (at === undefined ? [] : timestampMs(at))),
    Date.now(),
  );
  const start = by === BY_OBSERVATION ? "Observed" : isAutomatic(by) ? "Started automatically" : "Started";
  const details = [
    ["Reason", reason],
    [failover.isPrediction ? "What happened" : "Note", note === reason ? "" : note],
    ["Requested by", isAutomatic(by) ? "" : by.replace(/^api:/, "")],
    [start, new Date(startMs).toISOString()],
    ["Data loss", describeLoss(failover)],
    ["Confirmed writes", confirmedWrites === undefined ? "" : formatConfirmedWrites(confirmedWrites)],
    ...backups.map((each) => [
      "Backup",
      formatBackup({ ...each, keys: Number(each.keys), bytes: Number(each.bytes) }),
    ]),
  ].flatMap(([label, value]) => (value === "" ? [] : [`  ${label}: ${value}`]));
  const timeline = stepsBesideBackups(failover).map(({ at, text }) => {
    const offsetMs = at === undefined ? 0 : Math.max(0, Math.round(timestampMs(at) - startMs));
    return `  ${`+${formatOutage(offsetMs)}`.padStart(10)}  ${text}`;
  });
  return [failoverHeading(failover), ...details, ...timeline, ""].join("\n");
}

/** The one-line summary of a failover. Older coordinators send none, so it is then built here. */
export function failoverHeading({ summary, cluster, to, outcome }: Failover): string {
  return summary === "" ? `${cluster}: promotion of ${to}: ${stateLabel(outcome)}` : summary;
}

/** Only a completed failover by clusterduck can have lost writes that it might have measured. */
export function isLossMeasurable({ kind, by, outcome }: Failover): boolean {
  return kind === "failover" && outcome === "done" && by !== BY_OBSERVATION;
}

function describeLoss(failover: Failover): string {
  if (failover.lostBytes !== undefined) return formatLoss(Number(failover.lostBytes));
  if (!isLossMeasurable(failover)) return "";
  return failover.backups.length > 0
    ? "unknown; the replication offsets are inconclusive, as after a restart"
    : "unknown; it is measured only if the old primary returns with its replication offset, which a restart can erase";
}
