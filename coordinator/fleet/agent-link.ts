/** How a module takes part in an agent's stream. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { NamedLanes } from "../../common/async/outbox.js";
import type {
  ConnectRequest,
  ConnectResponse,
  ConnectResponseSchema,
  Hello,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentFacts, AgentAccess } from "./fleet.js";

export type AgentResponse = MessageInitShape<typeof ConnectResponseSchema>;
export type InboundMessage = ConnectRequest["message"];

/** The messages to an agent, most urgent first: write safety, routing, work, bookkeeping. */
export const RESPONSE_PRIORITIES: readonly ConnectResponse["message"]["case"][] = [
  "lease",
  "primaries",
  "poolOrders",
  "services",
  "apply",
  "switchoverResult",
  "run",
  "probe",
  "assignment",
  "fencesRecorded",
  // After the assignment, which has the node's credentials.
  "backupOrder",
  "coordinatorTls",
  "members",
  "acknowledgement",
  // Last, because one update can have many messages.
  "catalog",
];

/** One open stream of an agent. */
export type AgentLink = {
  readonly id: string;
  /** Without its nodes and proxies. */
  readonly hello: Hello;
  readonly access: AgentAccess;
  /** The same object as `AgentSession.process`. */
  readonly process: object;
  readonly facts: AgentFacts;
  readonly lanes: NamedLanes<AgentResponse, ConnectResponse["message"]["case"]>;
  readonly ended: AbortSignal;
};

/** Handlers by message type. `atMs` is the monotonic time of arrival. A handler that throws ends the stream. */
export type LinkReceivers = {
  readonly [Message in InboundMessage as NonNullable<Message["case"]>]?: (
    value: Message["value"],
    atMs: number,
  ) => void;
};

export type LinkHooks = {
  /**
   * Called for every stream, including those that are open when the module starts. Their next heartbeat can take 30 s
   * to arrive, because stream workers hold back unchanged ones.
   */
  readonly connect?: (link: AgentLink) => LinkReceivers;
};

export type LinkModules = {
  readonly running: readonly LinkHooks[];
  /** Starts the modules that a message is for. Null if they are running. */
  startForMessage(message: InboundMessage): Promise<unknown> | null;
};
