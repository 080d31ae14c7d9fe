import type { MessageShape } from "@bufbuild/protobuf";

import type { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";

type Methods = typeof ControlService.method;
export type ControlMethod = keyof Methods;

/** Changes that add no command to the log, so the state machine cannot deduplicate them by request ID. */
export const CHANGES_WITHOUT_REQUEST_ID = [
  "promoteCoordinator",
  "transferLeadership",
  "reloadBalancer",
  "resyncNode",
] as const satisfies readonly ControlMethod[];

type ChangeWithRequestId = {
  [Name in ControlMethod]: "requestId" extends keyof MessageShape<Methods[Name]["input"]> ? Name : never;
}[ControlMethod];

/** The control methods that change something. duckctl must not blindly resend one that got no response. */
export type ControlChange = ChangeWithRequestId | (typeof CHANGES_WITHOUT_REQUEST_ID)[number];
