import { jitteredBackoffMs } from "../../common/async/backoff.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type {
  Apply,
  Assignment,
  ConnectResponse,
  Lease,
  Welcome,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ScheduledNode } from "../../checks/schedule.js";
import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { Logger } from "../../common/logging/logger.js";
import type { ApplyOutcome } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { PoolOrders } from "../../common/model/pool.js";
import type { Random } from "../../common/async/random.js";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";
import type { TlsSource } from "../../common/tls/source.js";
import { decodeScheduledNode } from "../../common/wire/assignment.js";
import { decodePoolOrders } from "../../common/wire/pool.js";
import { fromDuration, fromUint64, toUint64 } from "../../common/wire/values.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { NO_SERVICES } from "../../common/model/services.js";
import type { Services } from "../../common/model/services.js";
import { decodeServices, servicesDigest } from "../../common/wire/services.js";
import { decodePrimaries } from "../../sentinel/wire.js";
import type { PrimariesSnapshot } from "../../sentinel/wire.js";
import { decodeOrder } from "../../triggers/order.js";
import type { RunOrder } from "../../triggers/order.js";
import type { HeldAssignment } from "./assignments.js";
import { NO_ASSIGNMENT, applyAssignment } from "./assignments.js";
import type { HelloFields } from "../identity.js";
import { ObservationBuffer } from "./observation-buffer.js";
import { StreamSession } from "./stream-session.js";
import type { Request, SessionOptions } from "./stream-session.js";

/** Opens the stream to one coordinator; a test may bring its own. */
export type Connect = (
  address: string,
  requests: AsyncIterable<Request>,
  signal: AbortSignal,
) => AsyncIterable<ConnectResponse>;

/**
 * One connection per attempt: when the stream ends, nothing of it stays behind, and the next attempt shows the
 * certificate that is the newest then. Null: without TLS.
 */
export function connectGrpc(tls: TlsSource | null): Connect {
  return async function* (address, requests, signal) {
    const client = createGrpcClient(AgentService, address, {
      ...STREAM_LIMITS,
      tls,
      protocols: [STREAM_PROTOCOL],
    });
    try {
      yield* client.call.connect(requests, { signal });
    } finally {
      client.close();
    }
  };
}

export const STREAM_LIMITS = {
  /** An assignment of 10,000 nodes has about 5 MB. */
  messageBytesMax: 64 * 1024 * 1024,
  /** Thousands queue at a coordinator that has started. If they left before their turn, it would shake hands only with those who are gone. */
  handshakeMs: 20_000,
};

export type StreamHandlers = {
  /** Who this agent is now; the stream adds what concerns it alone. */
  readonly hello: () => HelloFields;
  /** @throws ClusterduckError when this coordinator is not one of ours. */
  readonly onWelcome: (address: string, welcome: Welcome) => void;
  /** A coordinator tells who else there is now. */
  readonly onMembers: (address: string, told: Pick<Welcome, "coordinatorId" | "members">) => void;
  readonly onPrimaries: (told: PrimariesSnapshot) => void;
  readonly onPoolOrders: (orders: PoolOrders) => void;
  /** What is known from before of where new traffic may go; null: nothing. */
  readonly services: () => Services | null;
  readonly onServices: (told: ReturnType<typeof decodeServices>) => void;
  /** The work, or whether this coordinator is there, has changed. */
  readonly onAssignment: () => void;
  readonly onProbe: (node: ScheduledNode, durationMs: number) => void;
  readonly onBundle: (message: Apply) => void;
  readonly latest: () => readonly ObservationReport[];
  readonly heartbeat: SessionOptions["heartbeat"];
  readonly leaseRequest: SessionOptions["leaseRequest"];
  readonly onLease: (lease: Lease) => void;
  readonly onRun: (order: RunOrder) => void;
};

export type StreamOptions = {
  readonly address: string;
  readonly connect: Connect;
  readonly handlers: StreamHandlers;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

/** For `duck-agent status`. */
export type StreamStatus = {
  readonly address: string;
  readonly coordinator: string;
  readonly state: "connected" | "connecting" | "refused";
  readonly error: string;
  readonly assignmentRevision: number;
  readonly nodes: number;
  readonly buffered: number;
  readonly dropped: number;
};

/** Sessions shorter than this count as failures: a coordinator that accepts and drops us must not be hammered. */
const STABLE_AFTER_MS = 5_000;
/** Full jitter, so that a thousand agents do not reconnect at the same moment. */
export const RECONNECT = { firstMs: 200, maxMs: 10_000, jitter: [0, 1] } as const;
/** A coordinator that refused this agent will probably refuse it again. */
const REFUSED = { ...RECONNECT, firstMs: 5_000, maxMs: 60_000 };

type Ended = { readonly error: ClusterduckError; readonly wasWelcomed: boolean };

/** The stream to one coordinator, for ever: what is not acknowledged survives every reconnect. */
export class CoordinatorStream {
  readonly #options: StreamOptions;
  readonly #buffer = new ObservationBuffer();
  #session: StreamSession | null = null;
  #coordinatorId = "";
  /** It said so last. */
  #isLeaderless = false;
  #error = "";
  #isRefused = false;
  /** Outcomes that the stream before this one was to send. */
  #unsent: readonly ApplyOutcome[] = [];
  /** Ends the wait for the next attempt, or for the end of the stream that another one takes over. */
  #again = new AbortController();
  held: HeldAssignment = NO_ASSIGNMENT;
  /** As this coordinator knows that this agent knows them: what it tells next are changes to these. */
  #services: Services = NO_SERVICES;

  constructor(options: StreamOptions) {
    this.#options = options;
  }

  /** The current connection attempt. Null while the stream waits to reconnect. */
  get session(): StreamSession | null {
    return this.#session;
  }

  /** Welcomed, and told what to check. */
  get isConnected(): boolean {
    return this.#session?.isWelcomed === true;
  }

  /** There, and not without a leader. */
  get isDeciding(): boolean {
    return this.isConnected && !this.#isLeaderless;
  }

  report(reports: readonly ObservationReport[], isUrgent: boolean): void {
    this.#buffer.add(reports);
    this.#session?.observationsWait(isUrgent);
  }

  /** Empty before the first welcome. */
  get coordinatorId(): string {
    return this.#coordinatorId;
  }

  /**
   * Says hello anew, because what it says has changed: on a second stream that takes over from the first, so
   * that nobody takes the agent for lost in between.
   */
  introduceAgain(): void {
    this.#again.abort();
  }

  status(): StreamStatus {
    return {
      address: this.#options.address,
      coordinator: this.#coordinatorId,
      state: this.isConnected ? "connected" : this.#isRefused ? "refused" : "connecting",
      error: this.#error,
      assignmentRevision: this.held.revision,
      nodes: this.held.nodes.size,
      buffered: this.#buffer.size,
      dropped: this.#buffer.dropped,
    };
  }

  /** Connects, and again after every end, until `signal` aborts. Never throws for what the coordinator does. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options;
    let failures = 0;
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      this.#again = new AbortController();
      const ended = await this.#runOnce(signal, this.#again.signal);
      if (signal.aborted) return;
      if (ended === null) continue;
      const lastedMs = clock.monotonicMs() - startedMs;
      const wasRefused = this.#isRefused;
      this.#isRefused = isRefusal(ended.error);
      // A coordinator that was away for long may say no in the moment in which it starts: that is the first no, not the tenth.
      const isAnotherTrouble = wasRefused !== this.#isRefused;
      const isFirst = isAnotherTrouble || (ended.wasWelcomed && lastedMs >= STABLE_AFTER_MS);
      failures = isFirst ? 1 : failures + 1;
      const restMs = jitteredBackoffMs(this.#isRefused ? REFUSED : RECONNECT, failures, random);
      await withAnySignal([signal, this.#again.signal], (either) => clock.sleep(restMs, either));
    }
  }

  /** Null: another stream is to take over. */
  async #runOnce(signal: AbortSignal, again: AbortSignal): Promise<Ended | null> {
    const { handlers, clock } = this.#options;
    this.#buffer.rewind();
    const services = handlers.services();
    this.#services = services ?? NO_SERVICES;
    const session = new StreamSession({
      hello: {
        ...handlers.hello(),
        assignmentRevision: toUint64(this.held.revision),
        firstSequence: toUint64(this.#buffer.firstSequence),
        servicesDigest: services === null ? "" : servicesDigest(services),
      },
      buffer: this.#buffer,
      heartbeat: handlers.heartbeat,
      leaseRequest: handlers.leaseRequest,
      clock,
      signal,
    });
    this.#session = session;
    for (const outcome of this.#unsent) session.applied(outcome);
    this.#unsent = [];
    const reading = this.#read(session, signal);
    const ended = await Promise.race([reading, aborted(again)]);
    if (ended === null) this.#unsent = session.supersede();
    return ended;
  }

  /** Never rejects. */
  async #read(session: StreamSession, signal: AbortSignal): Promise<Ended> {
    const { address, connect, handlers, logger } = this.#options;
    try {
      for await (const response of connect(address, session.requests(), session.signal)) {
        session.heard();
        // Of a stream that another one takes over only the end is awaited.
        if (session === this.#session) this.#take(session, response);
      }
      throw new ClusterduckError("UNREACHABLE", `The coordinator at ${address} closed the connection`);
    } catch (thrown) {
      const error = this.#endedBy(session, thrown);
      const wasWelcomed = session.isWelcomed;
      if (session !== this.#session) return { error, wasWelcomed };
      // The same trouble again and again is one event.
      if (!signal.aborted && (wasWelcomed || this.#error !== error.message)) {
        logger.warn("stream.ended", { coordinator: address, wasWelcomed, error });
      }
      this.#error = error.message;
      return { error, wasWelcomed };
    } finally {
      session.end();
      if (session === this.#session) {
        this.#session = null;
        handlers.onAssignment();
      }
    }
  }

  #take(session: StreamSession, { message }: ConnectResponse): void {
    const { handlers, address, logger } = this.#options;
    switch (message.case) {
      case "welcome": {
        handlers.onWelcome(address, message.value);
        const intervalMs = fromDuration(message.value.heartbeatIntervalMs, "the heartbeat interval");
        this.#coordinatorId = message.value.coordinatorId;
        this.#error = "";
        session.welcomed(intervalMs);
        logger.info("stream.connected", { coordinator: address, id: message.value.coordinatorId });
        return;
      }
      case "members":
        handlers.onMembers(address, { coordinatorId: this.#coordinatorId, members: message.value.members });
        return;
      case "primaries":
        handlers.onPrimaries(decodePrimaries(message.value, this.#options.clock.monotonicMs()));
        return;
      case "poolOrders":
        handlers.onPoolOrders(decodePoolOrders(message.value));
        return;
      case "services": {
        const told = decodeServices(this.#services, message.value);
        this.#services = told.services;
        handlers.onServices(told);
        return;
      }
      case "acknowledgement":
        this.#isLeaderless = message.value.isLeaderless;
        session.acknowledged(
          fromUint64(message.value.sequence, "the acknowledged sequence number"),
          handlers.latest,
        );
        return;
      case "assignment":
        this.#assign(message.value);
        return;
      case "probe":
        handlers.onProbe(
          decodeScheduledNode(message.value.node),
          fromDuration(message.value.durationMs, "a probe's duration"),
        );
        return;
      case "apply":
        handlers.onBundle(message.value);
        return;
      case "lease":
        handlers.onLease(message.value);
        return;
      case "run":
        handlers.onRun(decodeOrder(message.value));
        return;
      default:
        // A newer coordinator may have more to say than we understand.
        return;
    }
  }

  #assign(assignment: Assignment): void {
    const held = applyAssignment(this.held, assignment);
    if (held === null) {
      const problem = `The check assignment from ${this.#options.address} is based on revision ${assignment.baseRevision}, but this agent has revision ${this.held.revision}`;
      // The next hello says "none", and is answered with all of it.
      this.held = NO_ASSIGNMENT;
      throw new ClusterduckError("UNREACHABLE", problem);
    }
    this.held = held;
    this.#options.handlers.onAssignment();
  }

  #endedBy(session: StreamSession, thrown: unknown): ClusterduckError {
    if (session.endedBy !== null) return session.endedBy;
    if (thrown instanceof ClusterduckError) return thrown;
    const { address, logger } = this.#options;
    logger.error("stream.failed", { coordinator: address, error: thrown });
    return new ClusterduckError("UNREACHABLE", `Connection to ${address} failed: ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

function aborted(signal: AbortSignal): Promise<null> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(null);
    else signal.addEventListener("abort", () => resolve(null), { once: true });
  });
}

/** Whether trying again soon can help. */
function isRefusal(error: ClusterduckError): boolean {
  switch (error.code) {
    case "VERSION_UNSUPPORTED":
    case "INVALID_ARGUMENT":
    case "CONFLICT":
    case "UNAUTHENTICATED":
    case "PERMISSION_DENIED":
      return true;
    default:
      return false;
  }
}
