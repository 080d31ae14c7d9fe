/** Converts the Raft timing settings to ticks, and generates the ticks. */
import type { Clock } from "../../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { formatDuration } from "../../../common/text/duration.js";
import { ClusterduckError } from "../../../common/errors.js";
import { RAFT_DEFAULTS } from "../raft/config.js";
import type { RaftConfig } from "../raft/config.js";

/** Determines how quickly a failed leader is detected. Use the same values on all members. */
export type RaftTiming = {
  /** The leader's heartbeat interval. Null for the default, which is longer while the log is idle. */
  readonly heartbeatMs: number | null;
  /**
   * A follower starts an election after a time without a leader, from this value to twice this value. Raise it
   * if disks or hosts stall: a leader steps down when a write takes longer than this.
   */
  readonly electionMs: number;
};

export const RAFT_TIMING_DEFAULTS: RaftTiming = {
  heartbeatMs: null,
  electionMs: CONFIG_DEFAULTS.raft.electionMs,
};

/** A little longer than agents wait between lease requests, whose quorum rounds then serve as the heartbeats. */
const IDLE_HEARTBEAT_MS = 600;
/** The rest of the election timeout is how long an idle leader may stall. */
const IDLE_SHARE_MAX = 0.6;

/** With fewer heartbeats per election timeout, a single late one can cause an election. */
const HEARTBEATS_PER_ELECTION_MIN = 5;
/** The limit of timer precision. */
const HEARTBEAT_MIN_MS = 5;
/** With a longer timeout, the tier appears to be down whenever it loses its leader. */
const ELECTION_MAX_MS = 50_000;

export type Ticks = Pick<RaftConfig, "heartbeatTicks" | "idleHeartbeatTicks" | "electionTicks"> & {
  readonly tickMs: number;
};

/** @throws ClusterduckError CONFIG_INVALID if a value is out of range. */
export function ticksOf(timing: RaftTiming): Ticks {
  const { electionMs } = timing;
  const heartbeatMs = timing.heartbeatMs ?? CONFIG_DEFAULTS.raft.heartbeatMs;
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
  const ticks = { tickMs, heartbeatTicks, electionTicks: Math.round(electionMs / tickMs) };
  const idleMs = Math.min(IDLE_HEARTBEAT_MS, electionMs * IDLE_SHARE_MAX);
  return timing.heartbeatMs === null ? { ...ticks, idleHeartbeatTicks: Math.floor(idleMs / tickMs) } : ticks;
}

function invalidTimingError(problem: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Invalid Raft timing: ${problem}`);
}

type TickerOptions = {
  readonly clock: Clock;
  /** Returns the duration of the next tick. */
  readonly tickMs: () => number;
  /** Called with the number of elapsed ticks. */
  readonly onTicks: (count: number) => void;
  /** The ticks that `sleep` was asked to wait for have elapsed. */
  readonly onWake: () => void;
};

/**
 * The most ticks that count for a stall (a busy host, a paused process). Messages from peers are still unread at that
 * point, so counting all of the lost time would make the peers appear dead.
 */
const STALL_TICKS_MAX = 2;

/** Generates ticks from the monotonic clock. A late timer does not delay the following ticks. */
export class Ticker {
  readonly #options: TickerOptions;
  #nextTickAtMs: number;
  #timer = { atMs: Infinity, cancel: (): void => undefined };
  #plannedTicks = 1;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#nextTickAtMs = options.clock.monotonicMs() + options.tickMs();
  }

  stop(): void {
    this.#timer.cancel();
  }

  /** Delivers the elapsed ticks. Call it before any other input, which must not age by the time before it. */
  advance(): void {
    const { clock, onTicks } = this.#options;
    const tickMs = this.#options.tickMs();
    const nowMs = clock.monotonicMs();
    const elapsed = Math.floor((nowMs - this.#nextTickAtMs) / tickMs) + 1;
    if (elapsed < 1) return;
    const count = Math.min(elapsed, this.#plannedTicks + STALL_TICKS_MAX);
    this.#nextTickAtMs = count < elapsed ? nowMs + tickMs : this.#nextTickAtMs + count * tickMs;
    this.#plannedTicks = Math.max(1, this.#plannedTicks - count);
    onTicks(count);
  }

  /** Calls `onWake` after this many ticks, instead of the time that was set before. */
  sleep(ticks: number): void {
    const { clock, tickMs, onWake } = this.#options;
    const atMs = Math.ceil(this.#nextTickAtMs + (ticks - 1) * tickMs());
    this.#plannedTicks = ticks;
    if (atMs === this.#timer.atMs) return;
    this.#timer.cancel();
    // Timers may fire up to a millisecond early.
    const cancel = clock.after(Math.ceil(atMs - clock.monotonicMs()) + 1, () => {
      this.#timer.atMs = Infinity;
      onWake();
    });
    this.#timer = { atMs, cancel };
  }
}
