/** Converts the Raft timing settings to ticks, and generates the ticks. */
import type { Clock } from "../../../common/async/clock.js";
import { formatDuration } from "../../../common/text/duration.js";
import { ClusterduckError } from "../../../common/errors.js";
import { RAFT_DEFAULTS } from "../raft/config.js";
import type { RaftConfig } from "../raft/config.js";

/** Determines how quickly a failed leader is detected. Use the same values on all members. */
export type RaftTiming = {
  /** The leader's heartbeat interval. Raise it if the round-trip time is long. */
  readonly heartbeatMs: number;
  /**
   * A follower starts an election after a random time without a leader, from this value to twice this value. Raise it
   * if disks or hosts stall: a leader steps down when a write takes longer than this.
   */
  readonly electionMs: number;
};

export const RAFT_TIMING_DEFAULTS: RaftTiming = { heartbeatMs: 100, electionMs: 1_000 };

/** With fewer heartbeats per election timeout, a single late one can cause an election. */
const HEARTBEATS_PER_ELECTION_MIN = 5;
/** The limit of timer precision. */
const HEARTBEAT_MIN_MS = 5;
/** With a longer timeout, the tier appears to be down whenever it loses its leader. */
const ELECTION_MAX_MS = 50_000;

export type Ticks = Pick<RaftConfig, "heartbeatTicks" | "electionTicks"> & { readonly tickMs: number };

/** @throws ClusterduckError CONFIG_INVALID if a value is out of range. */
export function ticksOf({ heartbeatMs, electionMs }: RaftTiming): Ticks {
  if (!(heartbeatMs >= HEARTBEAT_MIN_MS)) {
    throw invalidTimingError(
      `heartbeat_interval is ${formatDuration(heartbeatMs)}, must be at least ${formatDuration(HEARTBEAT_MIN_MS)}`,
    );
  }
  if (!(electionMs >= heartbeatMs * HEARTBEATS_PER_ELECTION_MIN)) {
    const minMs = heartbeatMs * HEARTBEATS_PER_ELECTION_MIN;
    throw invalidTimingError(
      `election_timeout is ${formatDuration(electionMs)}, must be at least ${formatDuration(minMs)} (${HEARTBEATS_PER_ELECTION_MIN} times heartbeat_interval)`,
    );
  }
  if (electionMs > ELECTION_MAX_MS)
    throw invalidTimingError(
      `election_timeout is ${formatDuration(electionMs)}, must be at most ${formatDuration(ELECTION_MAX_MS)}`,
    );
  const { heartbeatTicks } = RAFT_DEFAULTS;
  const tickMs = heartbeatMs / heartbeatTicks;
  return { tickMs, heartbeatTicks, electionTicks: Math.round(electionMs / tickMs) };
}

function invalidTimingError(problem: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Invalid Raft timing: ${problem}`);
}

type TickerOptions = {
  readonly clock: Clock;
  /** Returns the duration of the next tick. */
  readonly tickMs: () => number;
  /** How many ticks are delivered together, because only the last of them can matter. Default: 1. */
  readonly batchTicks?: () => number;
  /** Called with the number of elapsed ticks. */
  readonly onTicks: (count: number) => void;
};

/**
 * The most ticks delivered after a stall (a busy host, a paused process). Messages from peers are still unread at that
 * point, so counting all of the lost time would make the peers appear dead.
 */
export const MAX_CATCH_UP_TICKS = 3;

/** Generates ticks from the monotonic clock. A late timer does not delay the following ticks. */
export class Ticker {
  readonly #options: TickerOptions;
  #nextTickAtMs: number;
  #cancel: () => void = () => undefined;
  #isStopped = false;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#nextTickAtMs = options.clock.monotonicMs() + options.tickMs();
    this.reschedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** Delivers the ticks that have elapsed now, and the next `ticks` together. */
  restart(ticks: number): void {
    if (this.#options.clock.monotonicMs() >= this.#nextTickAtMs) this.#deliver();
    this.reschedule(ticks);
  }

  /** Like `restart`, but leaves the elapsed ticks to the timer. */
  reschedule(ticks = this.#options.batchTicks?.() ?? 1): void {
    const { clock, tickMs } = this.#options;
    this.#cancel();
    if (this.#isStopped) return;
    const atMs = this.#nextTickAtMs + (ticks - 1) * tickMs();
    this.#cancel = clock.after(Math.max(0, Math.ceil(atMs - clock.monotonicMs())), () => {
      this.#deliver();
      this.reschedule();
    });
  }

  #deliver(): void {
    const { clock, onTicks } = this.#options;
    const tickMs = this.#options.tickMs();
    const lateMs = clock.monotonicMs() - this.#nextTickAtMs;
    // Timers may fire a fraction of a millisecond early.
    const count = Math.max(1, Math.floor(lateMs / tickMs) + 1);
    const isStall = count > MAX_CATCH_UP_TICKS;
    this.#nextTickAtMs = isStall ? clock.monotonicMs() + tickMs : this.#nextTickAtMs + count * tickMs;
    onTicks(Math.min(count, MAX_CATCH_UP_TICKS));
  }
}
