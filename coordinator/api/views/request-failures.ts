import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { requestEvidenceText } from "../../../common/display/request-text.js";
import type { EjectionObstacle, RequestFailures } from "../../../common/model/requests.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { toUint32, optionalTime } from "../../../common/wire/values.js";
import type { RequestFailuresSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { NodeRecord } from "../../state/model.js";
import { ejectionEndMs } from "../../state/nodes/request-failures.js";
import { clusterConfig, isActive } from "../../state/state.js";
import type { ControlContext } from "../context.js";

const OBSTACLES: Readonly<Record<EjectionObstacle, string>> = {
  primary: "no other node can stand in for a primary",
  pinned: "with sticky or hashed balancing, one client can cause all these errors",
  otherProxy: "requests through another proxy succeed",
  futile: "after earlier ejections, the errors moved to the other nodes",
  budget: "many requests still succeed, and the removal budget is used up",
};

export function requestFailuresView(
  node: NodeRecord,
  context: ControlContext,
): MessageInitShape<typeof RequestFailuresSchema> | undefined {
  const failures = node.requestFailures;
  if (failures === undefined) return undefined;
  const { phase, requests, failed, peers, windowMs, ejections, sinceMs } = failures;
  const handling = phase === "down" ? "" : `. ${outlierHandlingText(node, failures, context)}`;
  return {
    phase,
    since: timestampFromMs(sinceMs),
    requests: toUint32(requests),
    failed: toUint32(failed),
    peerRequests: toUint32(peers.requests),
    peerFailed: toUint32(peers.failed),
    windowMs,
    ejections,
    retryAt: optionalTime(phase === "ejected" ? ejectionEndMs(failures) : null),
    summary: requestEvidenceText(failures) + handling,
  };
}

/** What is done about a node that passes its checks but fails requests. */
export function outlierHandlingText(
  node: NodeRecord,
  failures: RequestFailures,
  { replica, clock }: ControlContext,
): string {
  const { phase, obstacle } = failures;
  if (phase === "trial")
    return "The ejection has ended, and the next requests decide whether another follows";
  if (phase === "ejected")
    return isActive(node)
      ? "Still in rotation, because no other node works"
      : `Ejected from rotation until ${formatUtcTime(ejectionEndMs(failures), clock.wallMs())} at the latest`;
  if (clusterConfig(replica.state, node.cluster)?.policy.ejectsOutliers !== true)
    return "Not ejected from rotation: policy.eject_outliers is off";
  return `Not ejected from rotation${obstacle === undefined ? " yet" : `: ${OBSTACLES[obstacle]}`}`;
}
