import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ConnectResponse, HeartbeatSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HelloFields } from "../identity.js";
import type { JitteredBackoff } from "../../common/async/backoff.js";

export type AgentInbound = ConnectResponse["message"];
export type AgentHeartbeatFields = MessageInitShape<typeof HeartbeatSchema>;

/** A module's part in one connection attempt. The module encodes and decodes its own fields. */
export type AgentStreamHooks = {
  readonly hello?: HelloFields;
  readonly heartbeat?: () => AgentHeartbeatFields;
  /** Called at each heartbeat interval, to repeat messages that are not confirmed yet. */
  readonly onInterval?: () => void;
  /** Called after the stream has ended. Null keeps the core's reconnect backoff. */
  readonly backoff?: (end: { readonly isRefused: boolean }) => JitteredBackoff | null;
  /** Gets every message after the core. A module that starts late first gets the welcome. An error ends the stream. */
  readonly receive?: (message: AgentInbound) => void;
};
