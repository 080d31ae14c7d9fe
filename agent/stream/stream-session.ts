import type { MessageInitShape } from "@bufbuild/protobuf";
import { Outbox } from "../../common/async/outbox.js";
import { RunningTime } from "../../common/async/deadline.js";
import { encodeFileTrouble } from "../../common/wire/file-trouble.js";
import type { FileTrouble } from "../../common/config/file-trouble.js";
import type {
  ConnectRequestSchema,
  HelloSchema,
  LeaseRequestSchema,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ObserverOverload } from "../../checks/schedule.js";
import type { Clock } from "../../common/async/clock.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import type { ApplyOutcome, ProxyHealth } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { PoolServerReport } from "../../common/model/pool.js";
import { encodeApplyOutcome } from "../../common/wire/bundle.js";
import { encodePoolReports } from "../../common/wire/pool.js";
import { proxyHealthToWire } from "../../common/wire/proxy-health.js";
import { toUint32, toUint64 } from "../../common/wire/values.js";
import { encodeEnd } from "../../triggers/order.js";
import type { RunEnd } from "../../triggers/order.js";
import { BatchEncoder } from "./batch-encoder.js";
import type { ObservationBuffer } from "./observation-buffer.js";

export type Request = MessageInitShape<typeof ConnectRequestSchema>;

/** How long news that changes nothing may wait for company: it halves the messages that a coordinator reads. */
const COLLECT_MS = 200;
/** Longer than a coordinator lets agents wait for admission. */
const WELCOME_TIMEOUT_MS = 30_000;
/** Heartbeats without a word from the coordinator before it counts as gone; at least so many milliseconds. */
const HEARTBEATS_MISSED = 3;
const SILENCE_MIN_MS = 3_000;
/** How long a stopping agent lets the coordinator end the stream: one that is cut off counts as broken there. */
const STOP_GRACE_MS = 2_500;
/** How long a stream that another one takes over is kept open: its end would look like the agent's. */
const TAKE_OVER_MS = 10_000;

export type SessionOptions = {
  readonly hello: MessageInitShape<typeof HelloSchema>;
  readonly buffer: ObservationBuffer;
  readonly heartbeat: () => {
    readonly selfDoubt: ObserverOverload;
    readonly checks: number;
    readonly latenessP99Ms: number;
    readonly fileTrouble: FileTrouble | null;
    /** Key: balancer. */
    readonly proxies: ReadonlyMap<string, ProxyHealth>;
    /** Null: no coordinator has said yet which servers are wanted here. */
    readonly poolWords: ReadonlyMap<string, PoolServerReport> | null;
  };
  /** Made when it is sent, for a lease begins then; null: there is nothing to ask for. */
  readonly leaseRequest: () => MessageInitShape<typeof LeaseRequestSchema> | null;
  readonly clock: Clock;
  /** The agent stops. */
  readonly signal: AbortSignal;
};

/** One connection attempt to a coordinator: sends the agent's messages and detects a silent coordinator. */
export class StreamSession {
  readonly #options: SessionOptions;
  readonly #controller = new AbortController();
  readonly #encoder = new BatchEncoder();
  /** Cuts the stream. */
  readonly signal: AbortSignal;
  /** Ends the sending: the stream is cut, or the agent stops. */
  readonly #sending = new AbortController();
  isWelcomed = false;
  endedBy: ClusterduckError | null = null;
  #heartbeats = 0;
  /** Ticks with the heartbeat. */
  readonly #time: RunningTime;
  /** By `#time`. */
  #lastHeardMs: number;
  #cancelTimer: () => void;
  #cancelFlush: (() => void) | null = null;

  /** Paused until the first acknowledgement. Its lanes follow, highest priority first. */
  readonly #outbox = new Outbox<Request>({ isPaused: true });
  readonly askLease = this.#outbox.addFlag(() => {
    const value = this.#options.leaseRequest();
    return value === null ? null : { message: { case: "leaseRequest", value } };
  });
  readonly #outcomes = this.#outbox.addKeyed((outcome: ApplyOutcome) => ({
    message: { case: "applied", value: encodeApplyOutcome(outcome) },
  }));
  readonly #runEnds = this.#outbox.addKeyed((end: RunEnd) => ({
    message: { case: "runEnded", value: encodeEnd(end) },
  }));
  readonly #sendHeartbeat = this.#outbox.addFlag(() => this.#heartbeat());
  readonly #sendObservations = this.#outbox.addLane(() => this.#observations());

  constructor(options: SessionOptions) {
    const { clock } = options;
    this.#options = options;
    this.signal = this.#controller.signal;
    this.signal.addEventListener("abort", () => this.#sending.abort());
    if (options.signal.aborted) this.#sending.abort();
    options.signal.addEventListener("abort", this.#onStop, { once: true });
    this.#time = new RunningTime(clock, Infinity);
    this.#lastHeardMs = this.#time.nowMs();
    this.#cancelTimer = clock.deadline(WELCOME_TIMEOUT_MS, () =>
      this.#fail(
        `The coordinator did not complete the handshake within ${formatDuration(WELCOME_TIMEOUT_MS)}`,
      ),
    );
  }

  /** What the stream sends: the hello, then, once the coordinator has said how far it is, all the rest. */
  requests(): AsyncGenerator<Request> {
    const hello = (): Request => ({ message: { case: "hello", value: this.#options.hello } });
    return this.#outbox.messages(this.#sending.signal, hello);
  }

  heard(): void {
    this.#lastHeardMs = this.#time.nowMs();
  }

  welcomed(heartbeatIntervalMs: number): void {
    this.isWelcomed = true;
    this.#cancelTimer();
    this.#beat(Math.max(10, heartbeatIntervalMs));
  }

  /** The first one of a stream says what the coordinator still knows of this boot; 0: nothing. */
  acknowledged(sequence: number, latest: () => readonly ObservationReport[]): void {
    const { buffer } = this.#options;
    const isForgotten = this.#outbox.isPaused && (sequence === 0 || sequence < buffer.firstSequence - 1);
    buffer.acknowledge(sequence);
    if (isForgotten) buffer.addSnapshot(latest());
    this.#outbox.isPaused = false;
  }

  observationsWait(isUrgent: boolean): void {
    if (isUrgent) this.#flush();
    else this.#cancelFlush ??= this.#options.clock.after(COLLECT_MS, () => this.#flush());
  }

  /** For a change in the heartbeat's content that cannot wait for the next interval. */
  beatNow(): void {
    if (this.isWelcomed) this.#sendHeartbeat();
  }

  applied(outcome: ApplyOutcome): void {
    this.#outcomes.set(outcome.balancer, outcome);
  }

  /** Should it not arrive, the leader asks again on the next stream. */
  runEnded(end: RunEnd): void {
    this.#runEnds.set(end.start.trigger, end);
  }

  /**
   * Another stream takes over: nothing more is sent on this one, and the coordinator ends it when the other is
   * there. Returns the outcomes that have not been sent.
   */
  supersede(): readonly ApplyOutcome[] {
    this.#outbox.isPaused = true;
    this.#cancelFlush?.();
    this.#cancelTimer();
    this.#cancelTimer = this.#options.clock.after(TAKE_OVER_MS, () => this.#controller.abort());
    return [...this.#outcomes.unsent.values()];
  }

  end(): void {
    this.#options.signal.removeEventListener("abort", this.#onStop);
    this.#cancelTimer();
    this.#cancelFlush?.();
    this.#controller.abort();
  }

  /** The end of our messages tells the coordinator that we stop and did not break; it answers by ending the stream. */
  readonly #onStop = (): void => {
    this.#sending.abort();
    this.#cancelTimer();
    this.#cancelTimer = this.#options.clock.after(STOP_GRACE_MS, () => this.#controller.abort());
  };

  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = null;
    this.#sendObservations();
  }

  #fail(problem: string): void {
    this.endedBy = new ClusterduckError("TIMED_OUT", problem);
    this.#controller.abort(this.endedBy);
  }

  /** Sends heartbeats and listens for the coordinator's receipts, which are its own. */
  #beat(intervalMs: number): void {
    const { clock } = this.#options;
    this.#time.tick(intervalMs);
    this.#sendHeartbeat();
    this.#cancelTimer = clock.after(intervalMs, () => {
      const silentMs = this.#time.nowMs() - this.#lastHeardMs;
      if (silentMs > Math.max(SILENCE_MIN_MS, HEARTBEATS_MISSED * intervalMs)) {
        this.#fail(`No message from the coordinator for ${Math.round(silentMs)} ms`);
      } else {
        this.#beat(intervalMs);
      }
    });
  }

  #heartbeat(): Request {
    const { selfDoubt, checks, latenessP99Ms, fileTrouble, proxies, poolWords } = this.#options.heartbeat();
    const nowMs = this.#options.clock.monotonicMs();
    this.#heartbeats += 1;
    return {
      message: {
        case: "heartbeat",
        value: {
          sequence: toUint64(this.#heartbeats),
          selfDoubt: selfDoubt.level,
          selfDoubtCause: selfDoubt.cause,
          loopDelayP99Ms: selfDoubt.loopDelayP99Ms,
          cpuPressure: selfDoubt.cpuPressure,
          checks: toUint32(checks),
          checkLatenessP99Ms: latenessP99Ms,
          proxies: [...proxies].map(([balancer, health]) => proxyHealthToWire(balancer, health, nowMs)),
          ...encodeFileTrouble(fileTrouble, nowMs),
          ...(poolWords === null ? {} : { poolWords: encodePoolReports(poolWords) }),
        },
      },
    };
  }

  /** Encoded now, so that ages are those of the moment of sending. */
  #observations(): Request | null {
    const { clock, buffer } = this.#options;
    const batch = buffer.next();
    if (batch === null) return null;
    const value = this.#encoder.encode(batch, buffer.dropped, clock.monotonicMs());
    return { message: { case: "observations", value } };
  }
}
