import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { failoverSummary, failoverText } from "../../../common/display/failover-text.js";
import { optionalBigInt, optionalTime } from "../../../common/wire/values.js";
import type { FailoverSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { failoverReport } from "../../state/failover/failover-records.js";
import type { FailoverRecord, Prediction } from "../../state/failover/model.js";
import { clusterConfig } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { predictionView } from "./prediction.js";

type FailoverView = MessageInitShape<typeof FailoverSchema>;
type ViewContext = Pick<ControlContext, "replica" | "clock">;

/** A failover at night must still be in the status the next day. */
const RECENT_MS = 24 * 3_600_000;
const RECENT_MAX = 20;

/** Converts the record of a failover or switchover to its API message. */
export function failoverView(record: FailoverRecord, { replica, clock }: ViewContext): FailoverView {
  const report = failoverReport(replica.state, record);
  const { pauseMs, lostBytes } = report;
  const nowMs = clock.wallMs();
  return {
    ...report,
    from: report.from ?? "",
    by: record.by,
    summary: failoverSummary(report, nowMs),
    text: failoverText(report, nowMs),
    began: timestampFromMs(record.beganAtMs),
    ended: optionalTime(record.end?.atMs),
    pauseMs: pauseMs ?? undefined,
    lostBytes: optionalBigInt(lostBytes),
    steps: (record.steps ?? []).map(({ atMs, text }) => ({ at: timestampFromMs(atMs), text })),
    backups: (record.backups ?? []).map(({ keys, bytes, atMs, ...place }) => ({
      ...place,
      keys: BigInt(keys),
      bytes: BigInt(bytes),
      at: timestampFromMs(atMs),
    })),
  };
}

/** Changes of primaries, and the predictions of `failover: observe` among them. Newest first. */
export function failoverHistory(
  context: ViewContext,
  isListed: (cluster: string) => boolean,
): FailoverView[] {
  const { failovers, predictions } = context.replica.state;
  const startOf = (each: FailoverRecord | Prediction): number =>
    "action" in each ? each.atMs : each.beganAtMs;
  return [...failovers.values(), ...predictions]
    .filter(({ cluster }) => isListed(cluster))
    .sort((left, right) => startOf(right) - startOf(left) || Number(right.id) - Number(left.id))
    .map((each) =>
      "action" in each ? predictionView(each, context.clock.wallMs()) : failoverView(each, context),
    );
}

/** Completed changes of the last day, newest first, without steps. Older ones count if they have a recent backup. */
export function recentFailoverViews(context: ViewContext): FailoverView[] {
  const { state } = context.replica;
  const sinceMs = context.clock.wallMs() - RECENT_MS;
  const isRecent = (record: FailoverRecord): boolean => {
    const { cluster, end, backups } = record;
    if (end?.isDone !== true || clusterConfig(state, cluster) === undefined) return false;
    return (
      (end.atMs > sinceMs && failoverReport(state, record).kind !== "initial") ||
      (backups?.at(-1)?.atMs ?? -Infinity) > sinceMs
    );
  };
  return [...state.failovers.values()]
    .filter(isRecent)
    .slice(-RECENT_MAX)
    .reverse()
    .map((record) => failoverView({ ...record, steps: [] }, context));
}
