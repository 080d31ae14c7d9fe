import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ConnectResponse, HeartbeatSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HelloFields } from "../identity.js";

export type AgentInbound = ConnectResponse["message"];
export type AgentHeartbeatFields = MessageInitShape<typeof HeartbeatSchema>;

/** A module's part in one connection attempt. The module encodes and decodes its own fields. */
export type AgentStreamHooks = {
  readonly hello?: HelloFields;
  readonly heartbeat?: () => AgentHeartbeatFields;
  /** Gets every message after the core. A module that starts late first gets the welcome. An error ends the stream. */
  readonly receive?: (message: AgentInbound) => void;
};
