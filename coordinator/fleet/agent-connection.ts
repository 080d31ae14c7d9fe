import { isDeepStrictEqual } from "node:util";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ScheduledNode } from "../../agent/checks/schedule.js";
import { Outbox } from "../../common/async/outbox.js";
import type { ClusterduckError } from "../../common/errors.js";
import type { Bundle } from "../../common/model/delivery.js";
import type { FenceReceipt } from "../../common/model/redis/fence.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import type { SwitchoverResponse } from "../../common/model/redis/switchover.js";
import { encodeScheduledNode } from "../../common/wire/assignment.js";
import { encodeBundle } from "../../common/wire/bundle.js";
import { LeaseResponder } from "../../modules/redis/wire/lease-changes.js";
import type { LeaseResponse } from "../../common/model/redis/lease.js";
import { toUint64 } from "../../common/wire/values.js";
import type { DatasetOrder } from "../../common/model/redis/backup.js";
import { encodeBackupOrder } from "../../modules/redis/wire/backup.js";
import { encodeRunOrder } from "../../common/triggers/order.js";
import type { RunOrder } from "../../common/triggers/order.js";
import type {
  AcknowledgementSchema,
  ConnectResponseSchema,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { ObservationReader } from "./observation-reader.js";

type Acknowledgement = MessageInitShape<typeof AcknowledgementSchema>;
export type AgentResponse = MessageInitShape<typeof ConnectResponseSchema>;

/** Limits the queue of an agent that does not read. Older leases have expired anyway. */
const LEASES_MAX = 16;
const SWITCHOVER_RESULTS_MAX = 1_000;

/** Builds messages from the current state at the moment of sending. Null means nothing to send. */
export type MessageSources = Readonly<
  Record<
    "primaries" | "poolOrders" | "services" | "catalog" | "assignment" | "members",
    () => AgentResponse | null
  >
> & {
  readonly hasLeader: () => boolean;
  grantSlowHeartbeatMs?: () => number;
  readonly tls?: () => AgentResponse | null;
};

/** One open stream to an agent. Unsent messages are coalesced, so an agent that does not read costs bounded memory. */
export class AgentConnection {
  readonly observations = new ObservationReader();
  readonly leases = new LeaseResponder();
  readonly #sources: MessageSources;
  readonly #ended = new AbortController();
  #leases: LeaseResponse[] = [];
  #sequenceToAcknowledge = 0;
  #lastAcknowledgement: Acknowledgement | null = null;

  /** The lanes below are in order of priority: write safety, then routing, then work, then bookkeeping. */
  readonly #outbox = new Outbox<AgentResponse>();
  readonly #sendLeases = this.#outbox.addLane(() => {
    const lease = this.#leases.shift();
    return lease === undefined ? null : { message: { case: "lease", value: this.leases.encode(lease) } };
  });
  readonly sendPrimaries = this.#outbox.addFlag(() => this.#sources.primaries());
  readonly sendPoolOrders = this.#outbox.addFlag(() => this.#sources.poolOrders());
  readonly sendServices = this.#outbox.addFlag(() => this.#sources.services());
  /** Unsent proxy configurations. Key: balancer. */
  readonly bundles = this.#outbox.addKeyed((bundle: Bundle) => ({
    message: { case: "apply", value: encodeBundle(bundle) },
  }));
  readonly #switchoverResults = this.#outbox.addKeyed((value: SwitchoverResponse & { node: NodeRef }) => ({
    message: { case: "switchoverResult", value },
  }));
  /** Unsent orders to run a trigger. Key: trigger. */
  readonly runs = this.#outbox.addKeyed((order: RunOrder) => ({
    message: { case: "run", value: encodeRunOrder(order) },
  }));
  /** Unsent requests to check a node immediately. Key: node key. */
  readonly probes = this.#outbox.addKeyed((probe: { node: ScheduledNode; durationMs: number }) => ({
    message: {
      case: "probe",
      value: { node: encodeScheduledNode(probe.node), durationMs: probe.durationMs },
    },
  }));
  readonly sendAssignment = this.#outbox.addFlag(() => this.#sources.assignment());
  /** Only the newest receipt is sent, so the key is constant. */
  readonly fenceReceipts = this.#outbox.addKeyed(({ recorded, challengeMs }: FenceReceipt) => ({
    message: { case: "fencesRecorded", value: { recorded: [...recorded], challengeMs } },
  }));
  /** Unsent backup orders. They follow the assignment, which has the node's credentials. Key: node key. */
  readonly backups = this.#outbox.addKeyed((order: DatasetOrder) => ({
    message: { case: "backupOrder", value: encodeBackupOrder(order) },
  }));
  readonly sendTls = this.#outbox.addFlag(() => this.#sources.tls?.() ?? null);
  readonly sendMembers = this.#outbox.addFlag(() => this.#sources.members());
  readonly #sendAcknowledgement = this.#outbox.addFlag(() => {
    const value = this.#acknowledgementOf(this.#sequenceToAcknowledge);
    this.#lastAcknowledgement = value;
    return { message: { case: "acknowledgement", value } };
  });

  /** Last, because an update can have many messages. The lane stays due until the source has none left. */
  readonly sendCatalog: () => void = this.#outbox.addFlag(() => {
    const message = this.#sources.catalog();
    if (message !== null) this.sendCatalog();
    return message;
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

  lease(lease: LeaseResponse): void {
    // The response to a later request is worth more, and must not queue behind the earlier ones.
    this.#leases = this.#leases.filter(({ askedAtMs }) => askedAtMs === 0 || askedAtMs > lease.askedAtMs);
    this.#leases.push(lease);
    if (this.#leases.length > LEASES_MAX) this.#leases.shift();
    this.#sendLeases();
  }

  sendSwitchoverResult(node: NodeRef, response: SwitchoverResponse): void {
    if (this.#switchoverResults.unsent.size < SWITCHOVER_RESULTS_MAX)
      this.#switchoverResults.set(nodeKey(node), { ...response, node });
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
