import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import { formatOutage } from "../../../common/text/duration.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import type { FailoverSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Prediction } from "../../state/failover/model.js";
import { optionalTime } from "../../../common/wire/values.js";

const KINDS = { failover: "would fail over", fence: "would fence", wait: "would wait" };

/** Converts a prediction to an entry of the failover history. */
export function predictionView(
  prediction: Prediction,
  nowMs: number,
): MessageInitShape<typeof FailoverSchema> {
  const { id, cluster, action, addr, to, reason, atMs, end } = prediction;
  const { outcome, note } = verdictOf(prediction);
  const what = {
    failover: `failed over from ${addr} to ${to}`,
    fence: `fenced ${addr}`,
    wait: `waited instead of replacing ${addr}`,
  };
  const summary = `${cluster}: would have ${what[action]} at ${formatUtcTime(atMs, nowMs)} (${outcome})`;
  return {
    id,
    cluster,
    isPrediction: true,
    kind: KINDS[action],
    from: addr,
    to,
    by: BY_OBSERVATION,
    outcome,
    reason,
    note,
    summary,
    text: `${summary}. Reason: ${reason}.${note === "" ? "" : ` What happened: ${note}.`}`,
    began: timestampFromMs(atMs),
    ended: optionalTime(end?.atMs),
  };
}

function verdictOf({ action, atMs, end }: Prediction): { readonly outcome: string; readonly note: string } {
  if (end === null) return { outcome: "pending", note: "" };
  const later = `${formatOutage(end.atMs - atMs)} later`;
  const isWait = action === "wait";
  switch (end.result) {
    case "recovered": {
      const event = action === "fence" ? "the fence would have ended" : "worked again";
      return {
        outcome: isWait ? "confirmed" : "false alarm",
        note: `it stayed the primary, and ${event} ${later}`,
      };
    }
    case "replaced":
      return {
        outcome: isWait ? "missed" : "confirmed",
        note: `${end.primary ?? "another server"} replaced it ${later}`,
      };
    case "restarted":
      return { outcome: "differs", note: "it accepted writes again after a restart" };
    case "second":
      return { outcome: "differs", note: "it accepted writes as a second primary" };
    case "unknown":
      return { outcome: "unknown", note: "the observation ended first" };
  }
}
