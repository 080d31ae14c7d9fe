import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import type { RestartSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { RestartRecord } from "../../state/restarts/model.js";

/** Converts the record of a rolling restart to its API message. `details` replace the notes, by the node's position. */
export function restartView(
  { startedAtMs, endedAtMs, isReplicated: _isReplicated, by, nodes, ...restart }: RestartRecord,
  details: ReadonlyMap<number, string>,
): MessageInitShape<typeof RestartSchema> {
  return {
    ...restart,
    by: by.replace(/^api:/, ""),
    startedAt: timestampFromMs(startedAtMs),
    ...(endedAtMs === null ? {} : { endedAt: timestampFromMs(endedAtMs) }),
    nodes: nodes.map(({ addr, formerAddr = "", agent, phase, sinceMs, note, outcome }, at) => ({
      addr,
      formerAddr,
      agent,
      phase,
      since: timestampFromMs(sinceMs),
      detail: details.get(at) ?? note,
      outputTail: phase === "failed" ? (outcome?.outputTail ?? "") : "",
    })),
  };
}
