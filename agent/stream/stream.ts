import { jitteredBackoffMs } from "../../common/async/backoff.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Apply, Assignment, ConnectResponse, Welcome } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { Logger } from "../../common/logging/logger.js";
import type { ApplyOutcome } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { Random } from "../../common/async/random.js";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";
import type { TlsSource } from "../../common/tls/source.js";
import { decodeScheduledNode } from "../../common/wire/assignment.js";
import { fromDuration, fromUint64, toUint64 } from "../../common/wire/values.js";
import { withAnySignal, untilAborted } from "../../common/async/any-signal.js";
import { decodeRunOrder } from "../../common/triggers/order.js";
import type { RunOrder } from "../../common/triggers/order.js";
import type { ReceivedAssignment } from "./assignments.js";
import { NO_ASSIGNMENT, applyAssignment } from "./assignments.js";
import type { HelloFields, AgentRequest, StreamSessionOptions, AgentInbound } from "./stream-session.js";
import { followTls } from "./follow-tls.js";
import type { FollowTlsOptions } from "./follow-tls.js";
import { ObservationBuffer } from "./observation-buffer.js";
import { StreamSession } from "./stream-session.js";

/** Opens the stream to one coordinator. Tests substitute their own. */
export type ConnectStream = (
  address: string,
  requests: AsyncIterable<AgentRequest>,
  signal: AbortSignal,
) => AsyncIterable<ConnectResponse>;

/** Opens a new connection per attempt, so that each uses the current certificate. `tls` is null for plaintext. */
export function connectGrpc(tls: TlsSource | null, follow?: FollowTlsOptions): ConnectStream {
  return async function* (address, requests, signal) {
    const client = createGrpcClient(AgentService, address, {
      ...STREAM_LIMITS,
      tls,
      protocols: [STREAM_PROTOCOL],
    });
    const ended = new AbortController();
    const stream = { address, serverFingerprint: () => client.serverFingerprint(), ended: ended.signal };
    const onTls = follow === undefined ? undefined : followTls(follow, stream);
    try {
      for await (const response of client.call.connect(requests, { signal })) {
        if (response.message.case === "coordinatorTls") onTls?.(response.message.value);
        else yield response;
      }
    } finally {
      ended.abort();
      client.close();
    }
  };
}

export const STREAM_LIMITS = {
  /** An assignment of 10,000 nodes has about 5 MB. */
  messageBytesMax: 64 * 1024 * 1024,
  /** Long, because thousands of agents queue at a restarted coordinator and must not give up before their turn. */
  handshakeMs: 20_000,
};

export type StreamHandlers = Pick<StreamSessionOptions, "heartbeat"> & {
  readonly hello: () => HelloFields;
  /** Attaches the modules to a new session, before its hello is sent. */
  readonly onSession?: (session: StreamSession) => void;
  /** Starts the modules that a message needs. The message and all later ones wait. Null if there is nothing to start. */
  readonly prepareFor?: (message: AgentInbound) => Promise<unknown> | null;
  /** @throws ClusterduckError if the coordinator belongs to another installation. */
  readonly onWelcome: (address: string, welcome: Welcome) => void;
  /** Called when the coordinator reports a new member list. */
  readonly onMembers: (address: string, update: Pick<Welcome, "coordinatorId" | "members">) => void;
  /** Called when the assignment has changed or the stream has ended. */
  readonly onAssignment: () => void;
  readonly onProbe: (node: ScheduledNode, durationMs: number) => void;
  readonly onBundle: (message: Apply) => void;
  readonly latest: () => readonly ObservationReport[];
  readonly onRun: (order: RunOrder) => void;
};

export type StreamOptions = {
  readonly address: string;
  readonly connect: ConnectStream;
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

/** A shorter session counts as a failure, so that a coordinator that accepts and drops streams gets backoff. */
const STABLE_AFTER_MS = 5_000;
/** Full jitter, so that a thousand agents do not reconnect at the same moment. */
export const RECONNECT_BACKOFF = { firstMs: 200, maxMs: 10_000, jitter: [0, 1] } as const;
/** A coordinator that refused this agent will probably refuse it again. */
const REFUSED_BACKOFF = { ...RECONNECT_BACKOFF, firstMs: 5_000, maxMs: 60_000 };

/** With these errors the coordinator has rejected the agent. */
const REFUSAL_CODES: ReadonlySet<ErrorCode> = new Set([
  "VERSION_UNSUPPORTED",
  "INVALID_ARGUMENT",
  "CONFLICT",
  "UNAUTHENTICATED",
  "PERMISSION_DENIED",
]);

type SessionEnd = { readonly error: ClusterduckError; readonly session: StreamSession };

/** Keeps a stream to one coordinator open. Unacknowledged reports survive reconnects. */
export class CoordinatorStream {
  readonly #options: StreamOptions;
  readonly #buffer = new ObservationBuffer();
  #session: StreamSession | null = null;
  #coordinatorId = "";
  /** Whether the coordinator knew no leader at its last acknowledgement. */
  #isLeaderless = false;
  #error = "";
  #isRefused = false;
  /** Whether the coordinator accepts changed nodes on an open stream. */
  #acceptsDeclarations = false;
  /** The agent's nodes have changed since the current session last sent them. */
  #hasNewDeclaration = false;
  /** Outcomes that the superseded session did not send. */
  #unsentOutcomes: readonly ApplyOutcome[] = [];
  /** Aborted to reconnect immediately: it ends the backoff, or supersedes the current session. */
  #reconnect = new AbortController();
  assignment: ReceivedAssignment = NO_ASSIGNMENT;

  constructor(options: StreamOptions) {
    this.#options = options;
  }

  /** The current connection attempt. Null while the stream waits to reconnect. */
  get session(): StreamSession | null {
    return this.#session;
  }

  get isConnected(): boolean {
    return this.#session?.isWelcomed === true;
  }

  get hasLeader(): boolean {
    return this.isConnected && !this.#isLeaderless;
  }

  report(reports: readonly ObservationReport[], isUrgent: boolean): void {
    this.#buffer.add(reports);
    const mayWaitMs = reports.reduce(
      (shortest, report) => Math.min(shortest, report.mayWaitMs ?? 0),
      Infinity,
    );
    if (reports.length > 0) this.#session?.scheduleFlush(isUrgent ? null : mayWaitMs);
  }

  /** The ID from the coordinator's last welcome message. Empty before the first. */
  get coordinatorId(): string {
    return this.#coordinatorId;
  }

  /** Sends a new hello on a second stream that supersedes the first, so the agent is never reported as lost. */
  resendHello(): void {
    this.#reconnect.abort();
  }

  /** Sends the agent's changed nodes on the open stream. Only an older coordinator needs a new stream. */
  redeclare(isOnlyStops = false): void {
    this.#hasNewDeclaration = !this.isConnected;
    if (!this.isConnected) return;
    if (this.#acceptsDeclarations) this.#session?.sendDeclaration(this.#options.handlers.hello());
    // A coordinator that accepts no declarations also ignores which containers are stopped.
    else if (!isOnlyStops) this.resendHello();
  }

  status(): StreamStatus {
    return {
      address: this.#options.address,
      coordinator: this.#coordinatorId,
      state: this.isConnected ? "connected" : this.#isRefused ? "refused" : "connecting",
      error: this.#error,
      assignmentRevision: this.assignment.revision,
      nodes: this.assignment.nodes.size,
      buffered: this.#buffer.size,
      dropped: this.#buffer.dropped,
    };
  }

  /** Reconnects with backoff until `signal` aborts. Never throws because of the coordinator's behaviour. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options;
    let failures = 0;
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      this.#reconnect = new AbortController();
      const ended = await this.#runOnce(signal, this.#reconnect.signal);
      if (signal.aborted) return;
      if (ended === null) continue;
      const lastedMs = clock.monotonicMs() - startedMs;
      const wasRefused = this.#isRefused;
      this.#isRefused = REFUSAL_CODES.has(ended.error.code);
      // The backoff restarts when the kind of failure changes: a starting coordinator may refuse once.
      const hasKindChanged = wasRefused !== this.#isRefused;
      const resetsBackoff = hasKindChanged || (ended.session.isWelcomed && lastedMs >= STABLE_AFTER_MS);
      failures = resetsBackoff ? 1 : failures + 1;
      const backoff =
        ended.session.moduleBackoff(this.#isRefused) ??
        (this.#isRefused ? REFUSED_BACKOFF : RECONNECT_BACKOFF);
      const delayMs = jitteredBackoffMs(backoff, failures, random);
      await withAnySignal([signal, this.#reconnect.signal], (either) => clock.sleep(delayMs, either));
    }
  }

  /** Runs one session and returns how it ended, or null if a new session is to supersede it. */
  async #runOnce(signal: AbortSignal, reconnect: AbortSignal): Promise<SessionEnd | null> {
    const { handlers, clock } = this.#options;
    this.#buffer.rewind();
    this.#hasNewDeclaration = false;
    const session = new StreamSession({
      hello: {
        ...handlers.hello(),
        assignmentRevision: toUint64(this.assignment.revision),
        firstSequence: toUint64(this.#buffer.firstSequence),
      },
      buffer: this.#buffer,
      heartbeat: handlers.heartbeat,
      clock,
      signal,
    });
    this.#session = session;
    handlers.onSession?.(session);
    for (const outcome of this.#unsentOutcomes) session.sendApplyOutcome(outcome);
    this.#unsentOutcomes = [];
    const reading = this.#read(session, signal);
    const ended = await Promise.race([reading, untilAborted(reconnect)]);
    if (ended === null) this.#unsentOutcomes = session.supersede();
    return ended;
  }

  /** Handles the coordinator's messages until the stream ends. Never rejects. */
  async #read(session: StreamSession, signal: AbortSignal): Promise<SessionEnd> {
    const { address, connect, handlers, logger } = this.#options;
    try {
      for await (const { message } of connect(address, session.requests(), session.signal)) {
        session.onMessage();
        const preparing = handlers.prepareFor?.(message) ?? null;
        if (preparing !== null) await preparing;
        // A superseded stream is read to its end, but its messages are ignored.
        if (session !== this.#session) continue;
        this.#handleResponse(session, message);
        session.passToModules(message);
      }
      throw new ClusterduckError("UNREACHABLE", `The coordinator at ${address} closed the connection`);
    } catch (thrown) {
      const error = this.#toSessionError(session, thrown);
      const wasWelcomed = session.isWelcomed;
      if (session !== this.#session) return { error, session };
      // A repeated error is logged once.
      if (!signal.aborted && (wasWelcomed || this.#error !== error.message)) {
        logger.warn("stream.ended", { coordinator: address, wasWelcomed, error });
      }
      this.#error = error.message;
      return { error, session };
    } finally {
      session.end();
      if (session === this.#session) {
        this.#session = null;
        handlers.onAssignment();
      }
    }
  }

  #handleResponse(session: StreamSession, message: AgentInbound): void {
    const { handlers, address, logger } = this.#options;
    switch (message.case) {
      case "welcome": {
        handlers.onWelcome(address, message.value);
        const intervalMs = fromDuration(message.value.heartbeatIntervalMs, "the heartbeat interval");
        this.#coordinatorId = message.value.coordinatorId;
        this.#error = "";
        this.#acceptsDeclarations = message.value.acceptsDeclarations;
        session.onWelcome(intervalMs, message.value.acceptsChanges);
        if (this.#hasNewDeclaration) this.redeclare();
        logger.info("stream.connected", { coordinator: address, id: message.value.coordinatorId });
        return;
      }
      case "members":
        handlers.onMembers(address, { coordinatorId: this.#coordinatorId, members: message.value.members });
        return;
      case "acknowledgement":
        this.#isLeaderless = message.value.isLeaderless;
        session.slowHeartbeatMs = message.value.slowHeartbeatMs;
        session.onAcknowledgement(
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
      case "run":
        handlers.onRun(decodeRunOrder(message.value));
        return;
      default:
        // The message belongs to a module, or only a newer coordinator knows it.
        return;
    }
  }

  #assign(assignment: Assignment): void {
    const updated = applyAssignment(this.assignment, assignment);
    if (updated === null) {
      const problem = `The check assignment from ${this.#options.address} is based on revision ${assignment.baseRevision}, but this agent has revision ${this.assignment.revision}`;
      // The next hello reports revision 0, and the coordinator responds with the full assignment.
      this.assignment = NO_ASSIGNMENT;
      throw new ClusterduckError("UNREACHABLE", problem);
    }
    this.assignment = updated;
    this.#options.handlers.onAssignment();
  }

  #toSessionError(session: StreamSession, thrown: unknown): ClusterduckError {
    if (session.failure !== null) return session.failure;
    if (thrown instanceof ClusterduckError) return thrown;
    const { address, logger } = this.#options;
    logger.error("stream.failed", { coordinator: address, error: thrown });
    return new ClusterduckError("UNREACHABLE", `Connection to ${address} failed: ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}
