import type { Clock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { Deadline, stalledMs, type DeadlineTimers } from "../../../common/async/deadline.js";
import type { Observation } from "../../../common/model/observation.js";
import type { HealthCheck } from "../check.js";
import { observationOfBug, markSlow, CheckRun, toTimeout, type RunOwner } from "./run.js";
import { outcomeClass } from "./streak.js";
import { concurrentRunsMax, isExclusive, overdueAfterMs } from "./watch-rules.js";
import type { TimingWheel } from "./wheel.js";

export type RunnerHost = {
  readonly clock: Clock;
  readonly wheel: TimingWheel;
  /** The factor for timeouts, and for the intervals of passing checks: 1 + the observer's overload level. */
  stretch(): number;
  /** Calls back once the event loop has read pending input. */
  readonly afterReads: (callback: () => void) => void;
};

export interface RunListener {
  onObservation(observation: Observation, nowMs: number): void;
  /** A response is late but has not timed out, and no other run has passed since this one started. */
  onOverdue(waitedMs: number, nowMs: number): void;
  /** A run timed out, but does not count because another run has passed since it started. */
  onTimeoutIgnored(nowMs: number): void;
  onConnectionLost(): void;
}

export type BoundCheckFactory = (onConnectionLost: () => void) => HealthCheck;

/** Weight of a new latency in the moving average. */
const LATENCY_WEIGHT = 0.2;
/** Timer steps per `Deadline`. Fewer than its default, because thousands of nodes may hang at the same time. */
const DEADLINE_STEPS = 16;

/**
 * Executes the runs of one check and enforces their timeouts. Runs may overlap while a response is overdue, unless
 * the check `isExclusive`. A timeout counts only if no run has passed, on any connection, since the run that
 * timed out started.
 */
export class CheckRunner implements RunOwner {
  readonly #host: RunnerHost;
  readonly #listener: RunListener;
  readonly #createCheck: BoundCheckFactory;
  #check: HealthCheck | null = null;
  /** The runs in flight, oldest first. */
  readonly #runs: CheckRun[] = [];
  #averageLatencyMs = 0;
  #lastStartMs = -Infinity;
  #lastPassMs = -Infinity;

  constructor(host: RunnerHost, listener: RunListener, createCheck: BoundCheckFactory) {
    this.#host = host;
    this.#listener = listener;
    this.#createCheck = createCheck;
  }

  get lastStartMs(): number {
    return this.#lastStartMs;
  }

  get hasPassedSinceLastStart(): boolean {
    return this.#lastPassMs >= this.#lastStartMs;
  }

  get isConnectionless(): boolean {
    return this.#check?.isConnectionless === true;
  }

  get isIdle(): boolean {
    return this.#runs.length === 0;
  }

  /** The number of runs in flight that no later pass has superseded. */
  get pendingCount(): number {
    let count = 0;
    for (const run of this.#runs) if (run.startedMs >= this.#lastPassMs) count += 1;
    return count;
  }

  start(config: CheckConfig, nowMs: number): void {
    if (isExclusive(config) && !this.isIdle) return;
    this.#lastStartMs = nowMs;
    const check = this.#ensureCheck(nowMs);
    if (check === null) return;
    // Superseded runs that hang must not pile up.
    const oldestRun = this.#runs[0];
    if (oldestRun !== undefined && this.#runs.length > concurrentRunsMax(config)) this.#abandon(oldestRun);
    const stretch = this.#host.stretch();
    const timeoutMs = config.timeoutMs * stretch;
    const run = new CheckRun(this, nowMs, timeoutMs);
    run.overdueMs = Math.min(timeoutMs, overdueAfterMs(config, stretch, this.#averageLatencyMs));
    this.#runs.push(run);
    this.#host.wheel.set(run.entry, nowMs + run.overdueMs);
    run.start(check);
  }

  close(): void {
    for (const run of this.#runs.splice(0)) this.#abandon(run);
    this.#check?.close();
    this.#check = null;
  }

  onDue(run: CheckRun): void {
    if (run.onStep !== null) return run.onStep();
    run.stage = "overdue";
    this.#startDeadline(run);
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#lastPassMs <= run.startedMs) this.#listener.onOverdue(nowMs - run.startedMs, nowMs);
  }

  onSettled(run: CheckRun, observation: Observation): void {
    const hasPassed = outcomeClass(observation.outcome) === "passing";
    if (run.stage === "aborted" && !hasPassed) return this.#onTimeout(run, observation);
    const isLate = run.stage !== "waiting";
    this.#remove(run);
    const nowMs = this.#host.clock.monotonicMs();
    if (!hasPassed) return this.#onNotPassed(run, observation, nowMs);
    const remark = isLate ? `the response took ${elapsedMs(run, nowMs)} ms` : this.#overdueRemark(nowMs);
    const weight = this.#averageLatencyMs === 0 ? 1 : LATENCY_WEIGHT;
    this.#averageLatencyMs += (observation.latencyMs - this.#averageLatencyMs) * weight;
    this.#lastPassMs = nowMs;
    this.#listener.onObservation(remark === null ? observation : markSlow(observation, remark), nowMs);
  }

  /** Describes the oldest overdue run that no pass has superseded, if there is one. */
  #overdueRemark(nowMs: number): string | null {
    for (const run of this.#runs) {
      if (run.stage !== "waiting" && run.startedMs >= this.#lastPassMs)
        return `an earlier check has had no response for ${elapsedMs(run, nowMs)} ms`;
    }
    return null;
  }

  /** Only an overdue run has a deadline, so that a healthy check allocates none. Its timer is the run's wheel entry. */
  #startDeadline(run: CheckRun): void {
    const { clock, wheel, afterReads } = this.#host;
    const timers: DeadlineTimers = {
      monotonicMs: () => clock.monotonicMs(),
      after: (durationMs, callback) => {
        run.onStep = callback;
        wheel.set(run.entry, clock.monotonicMs() + durationMs);
        return () => wheel.cancel(run.entry);
      },
    };
    const waitedMs = clock.monotonicMs() - run.startedMs;
    const remainingMs = run.timeoutMs - waitedMs + stalledMs(waitedMs, run.overdueMs);
    const onTimeout = (): void => this.#onTimeout(run, null);
    run.deadline = new Deadline(timers, remainingMs, () => run.expire(afterReads, onTimeout), {
      afterInput: afterReads,
      steps: DEADLINE_STEPS,
    });
  }

  /** Reports a timeout. `afterAbort` is what the check returned when it was aborted, if anything. */
  #onTimeout(run: CheckRun, afterAbort: Observation | null): void {
    const nowMs = this.#host.clock.monotonicMs();
    this.#remove(run);
    this.#onNotPassed(run, toTimeout(run, nowMs, afterAbort), nowMs);
  }

  #onNotPassed(run: CheckRun, observation: Observation, nowMs: number): void {
    const isTimeout = observation.outcome === "failed" && observation.reason === "timedOut";
    if (isTimeout && this.#lastPassMs > run.startedMs) this.#listener.onTimeoutIgnored(nowMs);
    else this.#listener.onObservation(observation, nowMs);
  }

  #ensureCheck(nowMs: number): HealthCheck | null {
    try {
      this.#check ??= this.#createCheck(() => this.#listener.onConnectionLost());
    } catch (thrown) {
      this.#listener.onObservation(observationOfBug(thrown), nowMs);
    }
    return this.#check;
  }

  #remove(run: CheckRun): void {
    run.stage = "finished";
    run.deadline?.cancel();
    this.#host.wheel.cancel(run.entry);
    const index = this.#runs.indexOf(run);
    if (index !== -1) this.#runs.splice(index, 1);
  }

  #abandon(run: CheckRun): void {
    this.#remove(run);
    run.abort();
  }
}

function elapsedMs(run: CheckRun, nowMs: number): number {
  return Math.round(nowMs - run.startedMs);
}
