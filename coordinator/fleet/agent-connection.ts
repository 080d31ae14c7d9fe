import { isDeepStrictEqual } from "node:util";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ScheduledNode } from "../../common/model/assignment.js";
import { Outbox, NamedLanes } from "../../common/async/outbox.js";
import type { ClusterduckError } from "../../common/errors.js";
import type { Bundle } from "../../common/model/delivery.js";
import { encodeScheduledNode } from "../../common/wire/assignment.js";
import { encodeBundle } from "../../common/wire/bundle.js";
import { toUint64 } from "../../common/wire/values.js";
import { encodeRunOrder } from "../../common/triggers/order.js";
import type { RunOrder } from "../../common/triggers/order.js";
import type { AcknowledgementSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentResponse, LinkReceivers } from "./agent-link.js";
import { RESPONSE_PRIORITIES } from "./agent-link.js";
import { ObservationReader } from "./observation-reader.js";

type Acknowledgement = MessageInitShape<typeof AcknowledgementSchema>;

/** Builds messages from the current state at the moment of sending. Null means nothing to send. */
export type MessageSources = Readonly<Record<"assignment" | "members", () => AgentResponse | null>> & {
  readonly hasLeader: () => boolean;
  grantSlowHeartbeatMs?: () => number;
  readonly tls?: () => AgentResponse | null;
};

/** One open stream to an agent. Unsent messages are coalesced, so an agent that does not read costs bounded memory. */
export class AgentConnection {
  readonly observations = new ObservationReader();
  readonly #sources: MessageSources;
  readonly #ended = new AbortController();
  #sequenceToAcknowledge = 0;
  #lastAcknowledgement: Acknowledgement | null = null;

  readonly #outbox = new Outbox<AgentResponse>();
  readonly lanes = new NamedLanes(this.#outbox, RESPONSE_PRIORITIES);
  /** The modules' handlers for this stream. */
  readonly receivers: LinkReceivers[] = [];
  /** Unsent proxy configurations. Key: balancer. */
  readonly bundles = this.lanes.addKeyed("apply", (bundle: Bundle) => ({
    message: { case: "apply", value: encodeBundle(bundle) },
  }));
  /** Unsent orders to run a trigger. Key: trigger. */
  readonly runs = this.lanes.addKeyed("run", (order: RunOrder) => ({
    message: { case: "run", value: encodeRunOrder(order) },
  }));
  /** Unsent requests to check a node immediately. Key: node key. */
  readonly probes = this.lanes.addKeyed("probe", (probe: { node: ScheduledNode; durationMs: number }) => ({
    message: {
      case: "probe",
      value: { node: encodeScheduledNode(probe.node), durationMs: probe.durationMs },
    },
  }));
  readonly sendAssignment = this.lanes.addFlag("assignment", () => this.#sources.assignment());
  readonly sendTls = this.lanes.addFlag("coordinatorTls", () => this.#sources.tls?.() ?? null);
  readonly sendMembers = this.lanes.addFlag("members", () => this.#sources.members());
  readonly #sendAcknowledgement = this.lanes.addFlag("acknowledgement", () => {
    const value = this.#acknowledgementOf(this.#sequenceToAcknowledge);
    this.#lastAcknowledgement = value;
    return { message: { case: "acknowledgement", value } };
  });

  constructor(sources: MessageSources) {
    this.#sources = sources;
  }

  /** Aborts when the connection has ended, with a ClusterduckError as its reason. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Ends the connection. If it has already ended, the first error remains the reason. */
  end(error: ClusterduckError): void {
    this.#ended.abort(error);
  }

  /** Yields the messages for the agent until the connection ends. */
  messages(): AsyncGenerator<AgentResponse> {
    return this.#outbox.messages(this.ended);
  }

  acknowledge(sequence: number): void {
    this.#sequenceToAcknowledge = sequence;
    this.#sendAcknowledgement();
  }

  /** Whether the last acknowledgement that was sent equals the one that would be sent now. */
  hasAcknowledged(sequence: number): boolean {
    return isDeepStrictEqual(this.#lastAcknowledgement, this.#acknowledgementOf(sequence));
  }

  #acknowledgementOf(sequence: number): Acknowledgement {
    const slowHeartbeatMs = this.#sources.grantSlowHeartbeatMs?.() ?? 0;
    return { sequence: toUint64(sequence), isLeaderless: !this.#sources.hasLeader(), slowHeartbeatMs };
  }
}
