import { timestampMs } from "@bufbuild/protobuf/wkt";

import { formatAge } from "../../common/text/duration.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import type { GetStatusResponse } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../io.js";

/** Describes the age of a leaderless coordinator's data: `data from c1 as of 19:24:05 UTC (4m10s ago)`. */
export function dataAgeOf({ coordinatorId, asOf }: GetStatusResponse, io: Pick<CliIo, "nowMs">): string {
  if (asOf === undefined) return `data from ${coordinatorId}, which has not seen a leader since it started`;
  const atMs = timestampMs(asOf);
  return `data from ${coordinatorId} as of ${formatUtcTime(atMs, io.nowMs())} (${formatAge(io.nowMs() - atMs)} ago)`;
}
