import type { Clock } from "../../../common/async/clock.js";
import { formatDuration } from "../../../common/text/duration.js";
import { ClusterduckError } from "../../../common/errors.js";
import { RAFT_DEFAULTS } from "../raft/config.js";
import type { RaftConfig } from "../raft/config.js";

/** How fast a tier notices that its leader is gone. All members should agree on it. */
export type RaftTiming = {
  /** Between two signs of life of a leader, milliseconds. Raise it where the round trip is long. */
  readonly heartbeatMs: number;
  /**
   * Silence after which a follower asks for an election: this long, up to twice as long by chance,
   * milliseconds. Raise it where disks or hosts stall: a leader whose write takes longer steps down.
   */
  readonly electionMs: number;
};

export const RAFT_TIMING_DEFAULTS: RaftTiming = { heartbeatMs: 100, electionMs: 1_000 };

/** Fewer heartbeats than this, and a single one that is late causes an election. */
const HEARTBEATS_PER_ELECTION_MIN = 5;
/** Timers are not more exact than this. */
const HEARTBEAT_MIN_MS = 5;
/** Beyond this a tier without a leader looks dead to everybody. */
const ELECTION_MAX_MS = 50_000;

/** How long one tick is, and what the timing is in ticks. */
export type Ticks = Pick<RaftConfig, "heartbeatTicks" | "electionTicks"> & { readonly tickMs: number };

/** @throws ClusterduckError CONFIG_INVALID when the two do not fit each other. */
export function ticksOf({ heartbeatMs, electionMs }: RaftTiming): Ticks {
  if (!(heartbeatMs >= HEARTBEAT_MIN_MS)) {
    throw invalid(
      `heartbeat_interval is ${formatDuration(heartbeatMs)}, must be at least ${formatDuration(HEARTBEAT_MIN_MS)}`,
    );
  }
  if (!(electionMs >= heartbeatMs * HEARTBEATS_PER_ELECTION_MIN)) {
    const least = heartbeatMs * HEARTBEATS_PER_ELECTION_MIN;
    throw invalid(
      `election_timeout is ${formatDuration(electionMs)}, must be at least ${formatDuration(least)} (${HEARTBEATS_PER_ELECTION_MIN} times heartbeat_interval)`,
    );
  }
  if (electionMs > ELECTION_MAX_MS)
    throw invalid(
      `election_timeout is ${formatDuration(electionMs)}, must be at most ${formatDuration(ELECTION_MAX_MS)}`,
    );
  const { heartbeatTicks } = RAFT_DEFAULTS;
  const tickMs = heartbeatMs / heartbeatTicks;
  return { tickMs, heartbeatTicks, electionTicks: Math.round(electionMs / tickMs) };
}

function invalid(problem: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Invalid Raft timing: ${problem}`);
}

type TickerOptions = {
  readonly clock: Clock;
  /** How long the tick that begins now is. */
  readonly tickMs: () => number;
  /** Called with how many ticks have gone by. */
  readonly onTicks: (count: number) => void;
};

/**
 * After a stall (a busy host, a stopped process) at most so many ticks are made up for: what others said
 * meanwhile is still to be read, and whoever counts all of the lost time takes them for dead.
 */
const MAX_CATCH_UP_TICKS = 3;

/** Counts time in ticks, by a clock that only grows, so that a late timer delays no later tick. */
export class Ticker {
  readonly #options: TickerOptions;
  #dueMs: number;
  #cancel: () => void = () => undefined;
  #isStopped = false;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#dueMs = options.clock.monotonicMs() + options.tickMs();
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #schedule(): void {
    const waitMs = Math.max(0, this.#dueMs - this.#options.clock.monotonicMs());
    this.#cancel = this.#options.clock.after(waitMs, () => this.#onTimer());
  }

  #onTimer(): void {
    const { clock, onTicks } = this.#options;
    const tickMs = this.#options.tickMs();
    const lateMs = clock.monotonicMs() - this.#dueMs;
    // Timers may fire a fraction of a millisecond early.
    const count = Math.max(1, Math.floor(lateMs / tickMs) + 1);
    const isStall = count > MAX_CATCH_UP_TICKS;
    this.#dueMs = isStall ? clock.monotonicMs() + tickMs : this.#dueMs + count * tickMs;
    onTicks(Math.min(count, MAX_CATCH_UP_TICKS));
    if (!this.#isStopped) this.#schedule();
  }
}
