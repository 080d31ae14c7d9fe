import { timestampMs } from "@bufbuild/protobuf/wkt";

import { FIRST_CHOICE } from "../common/model/failover.js";
import { spanWords } from "../common/time-words.js";
import type { Failover } from "../proto/gen/clusterduck/v1/control_pb.js";

/** What became of one, what it cost, and each step with its time. */
export function describeFailover(failover: Failover): string {
  const { cluster, from, to, by, outcome, note, began, steps } = failover;
  const place = from === "" ? "" : ` in place of ${from}`;
  const beganMs = began === undefined ? 0 : timestampMs(began);
  const lines = steps.map(({ at, text }) => {
    const sinceMs = at === undefined ? 0 : timestampMs(at) - beganMs;
    return `  ${`${sinceMs < 0 ? "" : "+"}${sinceMs} ms`.padStart(10)}  ${text}`;
  });
  return [
    `${to} as the primary of ${cluster}${place}: ${outcome}${note === "" ? "" : ` (${note})`}`,
    `  Asked for by ${by.replace(/^api:/, "")}, ${new Date(beganMs).toISOString()}`,
    ...(outcome === "done" && by !== FIRST_CHOICE ? [`  Cost: ${costWords(failover)}`] : []),
    ...lines,
    "",
  ].join("\n");
}

/** Sums up what its users have lost. */
function costWords({ from, pauseMs, lostBytes }: Failover): string {
  // A death is found out some time after it happened.
  const atLeast = from === "" ? "at least " : "";
  const pause =
    pauseMs === undefined
      ? "nobody knows for how long no writes were taken"
      : `no writes for ${atLeast}${pauseMs < 1_000 ? `${Math.round(pauseMs)} ms` : spanWords(pauseMs)}`;
  if (lostBytes === undefined)
    return `${pause}; whether writes were lost shows only if the old primary comes back with its data`;
  return lostBytes === 0n ? `${pause}; none was lost` : `${pause}; ${lostBytes} bytes of them were lost`;
}
