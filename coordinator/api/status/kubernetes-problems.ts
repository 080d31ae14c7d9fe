import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { kubernetesConditions } from "../../state/tier/conditions.js";
import type { ControlContext, Problem } from "../context.js";

/** The Kubernetes objects that the leader cannot read or update. */
export function kubernetesProblems({ replica }: ControlContext): Problem[] {
  return kubernetesConditions(replica.state).map(
    ({ severity, object, message, consequence, hint, sinceMs }) => ({
      severity,
      subject: object,
      message,
      consequence,
      hint,
      since: timestampFromMs(sinceMs),
    }),
  );
}
