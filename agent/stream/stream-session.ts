import type { MessageInitShape } from "@bufbuild/protobuf";
import { NamedLanes, Outbox } from "../../common/async/outbox.js";
import { RunningTime } from "../../common/async/deadline.js";
import { encodeFileTrouble } from "../../common/wire/file-trouble.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type {
  ConnectRequest,
  ConnectRequestSchema,
  HelloSchema,
  Welcome,
  ConnectResponse,
  HeartbeatSchema,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ObserverOverload } from "../../common/model/assignment.js";
import type { Clock } from "../../common/async/clock.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import type { ApplyOutcome, ProxyHealth } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { encodeApplyOutcome } from "../../common/wire/bundle.js";
import { proxyReportToWire } from "../../common/wire/proxy-health.js";
import { toUint32, toUint64 } from "../../common/wire/values.js";
import { encodeRunEnd } from "../../common/triggers/order.js";
import type { RunEnd } from "../../common/triggers/order.js";
import { BatchEncoder } from "./batch-encoder.js";
import type { ObservationBuffer } from "./observation-buffer.js";
import { untilRoundMs } from "../../common/async/repeat.js";
import type { JitteredBackoff } from "../../common/async/backoff.js";

export type AgentRequest = MessageInitShape<typeof ConnectRequestSchema>;
type RequestCase = NonNullable<ConnectRequest["message"]["case"]>;

/** The messages of the core and of all modules, highest priority first. */
const PRIORITIES: readonly RequestCase[] = [
  "leaseRequest",
  "switchoverRequest",
  "applied",
  "runEnded",
  "backupReport",
  "declaration",
  "fences",
  "heartbeat",
  "observations",
];

/** How long non-urgent reports wait to be batched. This halves the messages that a coordinator reads. */
const BATCH_DELAY_MS = 250;
/** How much earlier or later a heartbeat may leave, so that it can accompany another message. */
const SHARING_MARGIN_MS = 150;
/** Longer than a coordinator lets agents wait for admission. */
const WELCOME_TIMEOUT_MS = 30_000;
/** The coordinator counts as lost after this many silent heartbeat intervals, but at least `SILENCE_MIN_MS`. */
const HEARTBEATS_MISSED = 3;
const SILENCE_MIN_MS = 3_000;
/** How long a stopping agent waits for the coordinator to close the stream. An abort would look like a failure. */
const STOP_GRACE_MS = 2_500;
/** How long a superseded stream stays open. Closing it earlier would look like the agent stopping. */
const SUPERSEDED_GRACE_MS = 10_000;

export type StreamSessionOptions = {
  readonly hello: MessageInitShape<typeof HelloSchema>;
  readonly buffer: ObservationBuffer;
  readonly heartbeat: () => {
    readonly selfDoubt: ObserverOverload;
    readonly checks: number;
    readonly latenessP99Ms: number;
    readonly fileTrouble: FileTrouble | null;
    readonly proxies: ReadonlyMap<string, ProxyHealth>;
  };
  readonly clock: Clock;
  /** Aborts when the agent stops. */
  readonly signal: AbortSignal;
};

/** The part of the hello message that is the same for all coordinators. Each stream adds its own fields. */
export type HelloFields = MessageInitShape<typeof HelloSchema>;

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

/** One connection attempt to a coordinator: sends the agent's messages and detects a silent coordinator. */
export class StreamSession {
  readonly #options: StreamSessionOptions;
  readonly #controller = new AbortController();
  readonly #encoder = new BatchEncoder();
  /** Aborts to cancel the stream. */
  readonly signal: AbortSignal;
  readonly #modules: AgentStreamHooks[] = [];
  /** The coordinator's welcome, which lists what it supports. */
  welcome: Welcome | null = null;
  isWelcomed = false;
  /** The longer heartbeat interval that the last acknowledgement allowed, or 0. */
  slowHeartbeatMs = 0;
  failure: ClusterduckError | null = null;
  /** Set by a module whose coordinator must notice quickly that the agent is silent. */
  needsFastHeartbeats = false;
  #sentProxies: ReadonlyMap<string, ProxyHealth> = new Map();
  #heartbeatSequence = 0;
  readonly #time: RunningTime;
  /** When the last message arrived, measured by `#time`. */
  #lastReceivedMs: number;
  #cancelTimer: () => void;
  #cancelFlush: (() => void) | null = null;
  #flushAtMs = 0;
  /** Sends the next heartbeat early. Null while none is scheduled. */
  #nextHeartbeat: { readonly earliestMs: number; readonly send: () => void } | null = null;

  /** Paused until the first acknowledgement. */
  readonly #outbox = new Outbox<AgentRequest>({ isPaused: true });
  readonly lanes = new NamedLanes<AgentRequest, RequestCase>(this.#outbox, PRIORITIES);
  readonly #outcomes = this.lanes.addKeyed("applied", (outcome: ApplyOutcome) => ({
    message: { case: "applied", value: encodeApplyOutcome(outcome) },
  }));
  readonly #runEnds = this.lanes.addKeyed("runEnded", (end: RunEnd) => ({
    message: { case: "runEnded", value: encodeRunEnd(end) },
  }));
  readonly #declarations = this.lanes.addKeyed(
    "declaration",
    ({ nodes = [], hasPartialNodes = false, sourceProblems = [] }: StreamSessionOptions["hello"]) => ({
      message: { case: "declaration", value: { nodes, hasPartialNodes, sourceProblems } },
    }),
  );
  readonly #sendHeartbeat = this.lanes.addFlag("heartbeat", () => this.#buildHeartbeat());
  readonly #sendObservations = this.lanes.addLane("observations", () => this.#takeObservations());

  constructor(options: StreamSessionOptions) {
    const { clock } = options;
    this.#options = options;
    this.signal = this.#controller.signal;
    if (options.signal.aborted) this.#outbox.end();
    options.signal.addEventListener("abort", this.#onStop, { once: true });
    this.#time = new RunningTime(clock, Infinity);
    this.#lastReceivedMs = this.#time.nowMs();
    this.#cancelTimer = this.#awaitWelcome();
  }

  #awaitWelcome(): () => void {
    return this.#options.clock.deadline(WELCOME_TIMEOUT_MS, () =>
      this.#fail(
        `The coordinator did not complete the handshake within ${formatDuration(WELCOME_TIMEOUT_MS)}`,
      ),
    );
  }

  /** The outgoing messages: first the hello, then everything else after the first acknowledgement. */
  requests(): AsyncGenerator<AgentRequest> {
    const value = this.#withModuleFields(this.#options.hello, (hooks) => hooks.hello);
    const hello = (): AgentRequest => {
      // The connection may have waited behind thousands of others. Giving up now would waste its turn.
      if (!this.isWelcomed && !this.signal.aborted && !this.#options.signal.aborted) {
        this.#cancelTimer();
        this.#cancelTimer = this.#awaitWelcome();
      }
      return { message: { case: "hello", value } };
    };
    return this.#outbox.messages(this.signal, hello);
  }

  attach(hooks: AgentStreamHooks): void {
    this.#modules.push(hooks);
    if (this.welcome !== null) hooks.receive?.({ case: "welcome", value: this.welcome });
  }

  passToModules(message: AgentInbound): void {
    if (message.case === "welcome") this.welcome = message.value;
    for (const { receive } of this.#modules) receive?.(message);
  }

  /** The reconnect backoff that a module requests, if any. */
  moduleBackoff(isRefused: boolean): JitteredBackoff | undefined {
    return this.#modules.flatMap(({ backoff }) => backoff?.({ isRefused }) ?? [])[0];
  }

  onMessage(): void {
    this.#lastReceivedMs = this.#time.nowMs();
  }

  onWelcome(heartbeatIntervalMs: number, acceptsChanges = false): void {
    this.isWelcomed = true;
    this.#encoder.sendsChanges = acceptsChanges;
    this.#cancelTimer();
    this.#runHeartbeat(Math.max(10, heartbeatIntervalMs));
  }

  /** Releases acknowledged reports. If a stream's first one shows a gap (or 0), adds each check's latest report. */
  onAcknowledgement(sequence: number, latest: () => readonly ObservationReport[]): void {
    const { buffer } = this.#options;
    const needsSnapshot = this.#outbox.isPaused && (sequence === 0 || sequence < buffer.firstSequence - 1);
    buffer.acknowledge(sequence);
    if (needsSnapshot) buffer.addSnapshot(latest());
    this.#outbox.isPaused = false;
  }

  /** @param mayWaitMs How long the new reports may wait. Null if they are urgent. */
  scheduleFlush(mayWaitMs: number | null): void {
    if (mayWaitMs === null) return this.#flush();
    const { clock } = this.#options;
    const waitMs = Math.max(BATCH_DELAY_MS, mayWaitMs);
    const atMs = clock.monotonicMs() + waitMs;
    if (this.#cancelFlush !== null && this.#flushAtMs <= atMs) return;
    this.#cancelFlush?.();
    this.#flushAtMs = atMs;
    this.#cancelFlush = clock.after(waitMs, () => this.#flush());
  }

  /** Sends a change in the heartbeat's content that cannot wait for the next interval. */
  sendHeartbeatNow(): void {
    if (this.isWelcomed) this.#sendHeartbeat();
  }

  /** Call it with another periodic message. The heartbeat then leaves with that, and both ends wake up once for the two. */
  shareHeartbeat(): void {
    const next = this.#nextHeartbeat;
    if (next !== null && this.#options.clock.monotonicMs() >= next.earliestMs) next.send();
  }

  /** Sends the nodes of a current hello. They replace any that are not sent yet. */
  sendDeclaration(hello: StreamSessionOptions["hello"]): void {
    this.#declarations.set("", hello);
  }

  sendApplyOutcome(outcome: ApplyOutcome): void {
    this.#outcomes.set(outcome.balancer, outcome);
  }

  /** Reports a finished trigger run. If this message is lost, the leader repeats the order on the next stream. */
  sendRunEnd(end: RunEnd): void {
    this.#runEnds.set(end.start.trigger, end);
  }

  /** Stops sending because a new stream replaces this one; the coordinator then closes it. Returns unsent outcomes. */
  supersede(): readonly ApplyOutcome[] {
    this.#outbox.isPaused = true;
    this.#cancelFlush?.();
    this.#cancelTimer();
    this.#cancelTimer = this.#options.clock.after(SUPERSEDED_GRACE_MS, () => this.#controller.abort());
    return [...this.#outcomes.unsent.values()];
  }

  end(): void {
    this.#options.signal.removeEventListener("abort", this.#onStop);
    this.#cancelTimer();
    this.#cancelFlush?.();
    this.#controller.abort();
  }

  /** A half-close after the last report tells the coordinator that this is a graceful stop. It then closes the stream. */
  readonly #onStop = (): void => {
    this.#outbox.end();
    this.#cancelTimer();
    this.#cancelTimer = this.#options.clock.after(STOP_GRACE_MS, () => this.#controller.abort());
  };

  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = null;
    this.#sendObservations();
  }

  #fail(problem: string): void {
    this.failure = new ClusterduckError("TIMED_OUT", problem);
    this.#controller.abort(this.failure);
  }

  /** Sends heartbeats, and fails the session if the coordinator's acknowledgements stop. */
  #runHeartbeat(usualMs: number, intervalMs = usualMs, waitedMs = 0, isShared = false): void {
    const { clock } = this.#options;
    const pauseMs = isShared ? usualMs + SHARING_MARGIN_MS : untilRoundMs(clock, usualMs);
    this.#time.tick(Math.max(usualMs, pauseMs));
    if (waitedMs === 0) {
      for (const { onInterval } of this.#modules) onInterval?.();
      this.#sendHeartbeat();
      // Waiting reports leave with the heartbeat, so their timer need not wake the process.
      this.#flush();
    }
    const onDue = (isNextShared: boolean): void => {
      this.#cancelTimer();
      const isSlow = this.slowHeartbeatMs > usualMs && !this.needsFastHeartbeats;
      const nextMs = isSlow ? this.slowHeartbeatMs : usualMs;
      // The coordinator had nothing to acknowledge during the longer interval.
      if (nextMs < intervalMs) this.onMessage();
      const silentMs = this.#time.nowMs() - this.#lastReceivedMs;
      if (silentMs > Math.max(SILENCE_MIN_MS, HEARTBEATS_MISSED * nextMs)) {
        this.#fail(`No message from the coordinator for ${Math.round(silentMs)} ms`);
      } else {
        this.#runHeartbeat(
          usualMs,
          nextMs,
          waitedMs + usualMs < nextMs ? waitedMs + usualMs : 0,
          isNextShared,
        );
      }
    };
    const cancel = clock.after(pauseMs, () => onDue(false));
    const earliestMs = isShared ? clock.monotonicMs() + usualMs - SHARING_MARGIN_MS : -Infinity;
    this.#nextHeartbeat = { earliestMs, send: () => onDue(true) };
    this.#cancelTimer = () => {
      cancel();
      this.#nextHeartbeat = null;
    };
  }

  #buildHeartbeat(): AgentRequest {
    const { selfDoubt, checks, latenessP99Ms, fileTrouble, proxies } = this.#options.heartbeat();
    const nowMs = this.#options.clock.monotonicMs();
    this.#heartbeatSequence += 1;
    const own: AgentHeartbeatFields = {
      sequence: toUint64(this.#heartbeatSequence),
      selfDoubt: selfDoubt.level,
      selfDoubtCause: selfDoubt.cause,
      loopDelayP99Ms: selfDoubt.loopDelayP99Ms,
      cpuPressure: selfDoubt.cpuPressure,
      checks: toUint32(checks),
      checkLatenessP99Ms: latenessP99Ms,
      proxies: [...proxies].map(([balancer, health]) =>
        proxyReportToWire(balancer, health, nowMs, this.#sentProxies.get(balancer)),
      ),
      ...encodeFileTrouble(fileTrouble, nowMs),
    };
    this.#sentProxies = proxies;
    return {
      message: { case: "heartbeat", value: this.#withModuleFields(own, (hooks) => hooks.heartbeat?.()) },
    };
  }

  #withModuleFields<Fields>(own: Fields, fieldsOf: (hooks: AgentStreamHooks) => Fields | undefined): Fields {
    return Object.assign({}, own, ...this.#modules.map(fieldsOf)) as Fields;
  }

  /** Encoded at send time, so that the ages of the reports are accurate. */
  #takeObservations(): AgentRequest | null {
    const { clock, buffer } = this.#options;
    const batch = buffer.next();
    if (batch === null) return null;
    const value = this.#encoder.encode(batch, buffer.dropped, clock.monotonicMs());
    return { message: { case: "observations", value } };
  }
}
