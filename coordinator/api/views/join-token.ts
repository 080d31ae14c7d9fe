import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import type { JoinTokenSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { JoinTokenRecord } from "../../state/access/model.js";

/** Converts a join token's record to its API message. The state "open" means that it can still be used. */
export function joinTokenView(
  token: JoinTokenRecord,
  wallMs: number,
): MessageInitShape<typeof JoinTokenSchema> {
  const { id, coordinatorId, agents, by, madeAtMs, expiresAtMs, end } = token;
  return {
    id,
    coordinatorId,
    state: end?.kind ?? (expiresAtMs <= wallMs ? "expired" : "open"),
    madeAt: timestampFromMs(madeAtMs),
    expiresAt: timestampFromMs(expiresAtMs),
    madeBy: by,
    ...(agents === undefined ? {} : { agents: { ...agents } }),
    ...(end === null ? {} : { endedAt: timestampFromMs(end.atMs) }),
  };
}
