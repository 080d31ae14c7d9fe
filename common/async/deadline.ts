/**
 * Timeouts that conclude that a peer is silent. While this process is stalled (stopped, blocked or starved of CPU), it
 * neither sends requests nor reads responses, so a plain timer would blame the peer for our own delay.
 *
 * Never use these for a safety limit: a lease, fencing, a write pause, the limit of a trigger run, or anything else
 * where another party relies on our acting by a time. The other party's clock does not stop while we are stalled, so
 * such limits use `Clock.after` and `Clock.monotonicMs`.
 */

/** A timer may fire this late in a process that runs normally. Milliseconds. */
const JITTER_MS = 10;
/** A deadline is measured in this many steps, so a stall takes at most one step from the peer's time to respond. */
const STEPS = 50;
const STEP_MIN_MS = 20;
/** Once stalls have extended a deadline by this multiple of its duration, further stalls count against the peer. */
const EXTENSION_FACTOR_MAX = 3;
/** Absorbs floating-point error. Milliseconds. */
const ROUNDING_MS = 0.001;

/** How much of `elapsedMs` this process was stalled, given that a timer was set to fire after `plannedMs`. */
export function stalledMs(elapsedMs: number, plannedMs: number): number {
  return Math.max(0, elapsedMs - plannedMs - JITTER_MS);
}

/**
 * Calls back after the event loop has read pending input twice: the bytes of a response, then the end of its
 * connection, where that ends the response.
 */
export function afterPendingInput(callback: () => void): void {
  setImmediate(() => setImmediate(callback));
}

type Monotonic = { monotonicMs(): number };

export type DeadlineTimers = Monotonic & {
  /** Starts a timer, and returns a function that cancels it. A deadline has one timer at a time. */
  after(durationMs: number, callback: () => void): () => void;
};

export type DeadlineOptions = {
  /** Calls back once pending input is read. Default: `afterPendingInput`. Simulated clocks replace it. */
  readonly afterInput?: (callback: () => void) => void;
  /** The number of timer steps. Default: `STEPS`. Lower it where thousands of deadlines are pending. */
  readonly steps?: number;
};

/**
 * Expires when the process has run for the duration and has then read its pending input. Every step counts, however
 * late it ends, so a permanently overloaded process times out too: after four times the duration plus its two longest
 * stalls at most. Start one with `Clock.deadline`.
 */
export class Deadline {
  readonly #timers: DeadlineTimers;
  readonly #onExpired: () => void;
  readonly #afterInput: (callback: () => void) => void;
  readonly #durationMs: number;
  readonly #stepMs: number;
  /** The time that was left at the start of the current step. */
  #remainingMs = 0;
  #extensionLeftMs = 0;
  #step = { startMs: 0, plannedMs: 0 };
  #cancelTimer: () => void;
  #isCancelled = false;

  constructor(
    timers: DeadlineTimers,
    durationMs: number,
    onExpired: () => void,
    { afterInput = afterPendingInput, steps = STEPS }: DeadlineOptions = {},
  ) {
    this.#timers = timers;
    this.#onExpired = onExpired;
    this.#afterInput = afterInput;
    this.#stepMs = Math.max(STEP_MIN_MS, Math.ceil(durationMs / steps));
    this.#durationMs = durationMs;
    this.#cancelTimer = this.#start();
  }

  get remainingMs(): number {
    return this.#remainingAt(this.#timers.monotonicMs());
  }

  readonly cancel = (): void => {
    this.#isCancelled = true;
    this.#cancelTimer();
  };

  /** Grants the full duration again, because the peer has made progress. Does nothing after `cancel`. */
  restart(): void {
    this.#cancelTimer();
    if (!this.#isCancelled) this.#cancelTimer = this.#start();
  }

  #start(): () => void {
    this.#remainingMs = Math.max(0, this.#durationMs);
    this.#extensionLeftMs = EXTENSION_FACTOR_MAX * this.#durationMs;
    return this.#startStep(this.#timers.monotonicMs());
  }

  #startStep(startMs: number): () => void {
    this.#step = { startMs, plannedMs: Math.min(this.#stepMs, this.#remainingMs) };
    return this.#timers.after(this.#step.plannedMs, () => this.#endStep());
  }

  #endStep(): void {
    const nowMs = this.#timers.monotonicMs();
    this.#remainingMs = this.#remainingAt(nowMs);
    this.#extensionLeftMs -= this.#extensionAt(nowMs);
    if (this.#remainingMs > ROUNDING_MS) this.#cancelTimer = this.#startStep(nowMs);
    else
      this.#afterInput(() => {
        const isRestarted = this.#remainingMs > ROUNDING_MS;
        if (!this.#isCancelled && !isRestarted) this.#onExpired();
      });
  }

  #remainingAt(nowMs: number): number {
    return Math.max(0, this.#remainingMs - (nowMs - this.#step.startMs) + this.#extensionAt(nowMs));
  }

  #extensionAt(nowMs: number): number {
    return this.#extensionLeftMs > 0 ? stalledMs(nowMs - this.#step.startMs, this.#step.plannedMs) : 0;
  }
}

/**
 * Monotonic time without stalls, for a loop that checks many timeouts on one periodic timer. Every period counts,
 * however late it ends, so these timeouts are bounded too.
 */
export class RunningTime {
  readonly #clock: Monotonic;
  #lastTickAtMs: number;
  #periodMs: number;
  #stalledMs = 0;

  constructor(clock: Monotonic, periodMs: number) {
    this.#clock = clock;
    this.#lastTickAtMs = clock.monotonicMs();
    this.#periodMs = periodMs;
  }

  nowMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - this.#stalledMs - stalledMs(nowMs - this.#lastTickAtMs, this.#periodMs);
  }

  /** Records any stall since the previous tick. Call it whenever the periodic timer fires. */
  tick(nextPeriodMs = this.#periodMs): void {
    const nowMs = this.#clock.monotonicMs();
    this.#stalledMs += stalledMs(nowMs - this.#lastTickAtMs, this.#periodMs);
    this.#lastTickAtMs = nowMs;
    this.#periodMs = nextPeriodMs;
  }
}

type DeadlineClock = { deadline(durationMs: number, onExpired: () => void): () => void };

/** Runs `work` with a signal that aborts with a TimeoutError when the deadline expires. */
export async function withDeadline<Result>(
  clock: DeadlineClock,
  durationMs: number,
  work: (expired: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const expiry = new AbortController();
  const cancel = clock.deadline(durationMs, () =>
    expiry.abort(new DOMException(`no response within ${Math.round(durationMs)} ms`, "TimeoutError")),
  );
  try {
    return await work(expiry.signal);
  } finally {
    cancel();
  }
}

/** Settles like `response`, or resolves to `fallback` when the deadline expires first. */
export function raceDeadline<Result, const Fallback>(
  clock: DeadlineClock,
  durationMs: number,
  response: Promise<Result>,
  fallback: Fallback,
): Promise<Result | Fallback> {
  return new Promise((resolve, reject) => {
    const cancel = clock.deadline(durationMs, () => resolve(fallback));
    void response.then(resolve, reject).finally(cancel);
  });
}
