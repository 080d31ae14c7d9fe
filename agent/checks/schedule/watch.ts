import { TokenBucket } from "../../../common/async/rate-limit.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { ClusterType } from "../../../common/config/schema/cluster.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Observation, ObservationReport } from "../../../common/model/observation.js";
import type { Random } from "../../../common/async/random.js";
import {
  firstRunAtMs,
  isWithinInterval,
  nextCadence,
  changeInterval,
  startCadence,
  type Cadence,
} from "./cadence.js";
import { CheckReporter, type ReporterHost, type ReporterOwner } from "./check-reporter.js";
import { CheckRunner, type BoundCheckFactory, type RunListener, type RunnerHost } from "./check-runner.js";
import { outcomeClass, REFUSAL_GAP_MS } from "./streak.js";
import * as rules from "./watch-rules.js";
import { wheelEntry } from "./wheel.js";

/** What a watch needs from the schedule. All watches share one host. */
export interface WatchHost extends RunnerHost, ReporterHost {
  readonly random: Random;
  /** See `ProcessWatcher.onExit`. */
  onExit(addr: string, listener: () => void): () => void;
  /** See `groupMsFor`. */
  groupMs(): number;
  /** The shortest interval of a probe, given how many are in progress. */
  probeIntervalMinMs(): number;
  onRun(): void;
  onLateness(lateMs: number, nowMs: number): void;
  onFinished(watch: Watch): void;
}

export type WatchTarget = {
  readonly node: NodeRef;
  readonly epoch: number;
  readonly clusterType: ClusterType;
  readonly config: CheckConfig;
};

/** Connections that are lost within this time cause only one recheck. Milliseconds. */
const CONNECTION_LOSS_GAP_MS = 100;

/**
 * Decides when one check of one node runs. Regular runs follow the interval. Extra runs have their own timer: the early
 * first run, rate-limited rechecks after a failure or a late response, and a probe (a requested burst of runs).
 */
export class Watch implements RunListener, ReporterOwner {
  readonly target: WatchTarget;
  config: CheckConfig;
  readonly #host: WatchHost;
  readonly #runner: CheckRunner;
  readonly #reporter: CheckReporter;
  readonly #regularTimer = wheelEntry(() => this.#onRegularTimer());
  readonly #extraTimer = wheelEntry(() => this.#onExtraTimer());
  readonly #recheckBudget: TokenBucket;
  #cadence: Cadence | null = null;
  #regularDueMs = 0;
  /** A regular run was skipped because another run was pending. It starts when that run ends. */
  #hasSkippedRun = false;
  /** The extra timer is set for the first run, ahead of the cadence. */
  #isFirstRunEarly = false;
  #connectionLostAtMs = -Infinity;
  #cancelOnExit: (() => void) | null = null;
  #probeUntilMs = -Infinity;
  /** Consecutive observations without a pass since the probe began. */
  #runsWithoutPass = 0;
  #isClosed = false;

  constructor(host: WatchHost, target: WatchTarget, createCheck: BoundCheckFactory) {
    this.#host = host;
    this.target = target;
    this.config = target.config;
    this.#runner = new CheckRunner(host, this, createCheck);
    this.#reporter = new CheckReporter(host, this, target.node);
    this.#recheckBudget = new TokenBucket(rules.recheckLimit(target.config));
  }

  get last(): ObservationReport | null {
    return this.#reporter.last;
  }

  get probeUntilMs(): number {
    return this.#probeUntilMs;
  }

  get isAssigned(): boolean {
    return this.#cadence !== null;
  }

  /**
   * Starts regular runs, or updates their configuration, in which only times and thresholds may differ.
   * `spreadMs`: the period over which the first runs of checks that start together are spread.
   */
  assign(config: CheckConfig, spreadMs = 0): void {
    const { clock, random, wheel } = this.#host;
    const nowMs = clock.monotonicMs();
    const hasNewInterval = config.everyMs !== this.config.everyMs;
    this.config = config;
    this.#recheckBudget.limit = rules.recheckLimit(config);
    if (this.#cadence === null) {
      const cadence = startCadence(config.everyMs, nowMs, random, spreadMs);
      this.#setCadence(cadence);
      const earlyMs = this.last === null ? firstRunAtMs(cadence, nowMs, random, spreadMs) : null;
      if (earlyMs !== null && this.#extraTimer.tick === -1) {
        this.#isFirstRunEarly = true;
        wheel.set(this.#extraTimer, earlyMs);
      }
    } else if (hasNewInterval) {
      this.#setCadence(changeInterval(this.#cadence, config.everyMs, nowMs, random));
    }
  }

  /** Stops regular runs. The watch finishes immediately, or at the end of a probe that is in progress. */
  unassign(): void {
    const nowMs = this.#host.clock.monotonicMs();
    this.#cadence = null;
    this.#hasSkippedRun = false;
    this.#host.wheel.cancel(this.#regularTimer);
    if (this.#isProbing(nowMs)) this.#scheduleExtra(nowMs);
    else this.#host.onFinished(this);
  }

  /**
   * Runs the check now and then at the fast interval for `durationMs`; runs may overlap. After enough runs without a
   * pass, the probe slows down to the regular interval. Extending it does not speed it up again.
   */
  probe(durationMs: number): void {
    const nowMs = this.#host.clock.monotonicMs();
    const wasProbing = this.#isProbing(nowMs);
    this.#probeUntilMs = Math.max(this.#probeUntilMs, nowMs + durationMs);
    if (wasProbing && this.#probeIntervalMs() > this.#fastMs()) return;
    if (!wasProbing) this.#runsWithoutPass = 0;
    this.#onExtraTimer();
  }

  startRun(nowMs: number): void {
    if (this.#isClosed) return;
    this.#host.onRun();
    this.#runner.start(this.config, nowMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#reporter.stopExitPolling();
    this.#cancelOnExit?.();
    this.#host.wheel.cancel(this.#regularTimer);
    this.#host.wheel.cancel(this.#extraTimer);
    this.#runner.close();
  }

  onObservation(observation: Observation, nowMs: number): void {
    const outcome = outcomeClass(observation.outcome);
    this.#runsWithoutPass = outcome === "passing" ? 0 : this.#runsWithoutPass + 1;
    if (outcome === "passing") {
      this.#updateExitSubscription();
      if (this.#isProbing(nowMs)) this.#scheduleExtra(this.#nextFastRunMs(nowMs));
      else if (this.isAssigned && !this.#isFirstRunEarly) this.#host.wheel.cancel(this.#extraTimer);
    }
    this.#reporter.report(observation, nowMs);
    if (this.#isSuspicious()) this.#scheduleExtra(this.#recheckAtMs(observation, nowMs));
    if (outcome === "failing") this.#shortenInterval(nowMs);
    this.#startSkippedRun(nowMs);
  }

  onOverdue(waitedMs: number, nowMs: number): void {
    if (this.#isDown()) return;
    this.#reporter.reportOverdue(waitedMs, nowMs);
    this.#scheduleExtra(nowMs);
  }

  onTimeoutIgnored(nowMs: number): void {
    if (this.#runner.isIdle && !this.#runner.hasPassedSinceLastStart) this.#scheduleExtra(nowMs);
    this.#startSkippedRun(nowMs);
  }

  /** The connection closed or the process exited between two runs. Rechecks immediately, within the limits. */
  onConnectionLost(): void {
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#isClosed || nowMs - this.#connectionLostAtMs < CONNECTION_LOSS_GAP_MS || this.#isDown()) return;
    this.#connectionLostAtMs = nowMs;
    const hasExited = this.#reporter.detectExit();
    // An exit is worth a run even when the rate limit is exhausted.
    if (this.#hasCapacity() && (this.#recheckBudget.take(nowMs) || hasExited)) this.startRun(nowMs);
  }

  #updateExitSubscription(): void {
    if (this.#runner.isConnectionless) {
      this.#cancelOnExit ??= this.#host.onExit(this.target.node.addr, () => this.onConnectionLost());
    } else {
      this.#cancelOnExit?.();
      this.#cancelOnExit = null;
    }
  }

  // Regular runs

  #onRegularTimer(): void {
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#cadence === null) return;
    this.#host.onLateness(nowMs - this.#regularDueMs, nowMs);
    this.#setCadence(
      nextCadence(this.#cadence, this.#regularIntervalMs(), nowMs, this.#host.random, this.#host.groupMs()),
    );
    if (this.#runner.pendingCount === 0) this.startRun(nowMs);
    else this.#hasSkippedRun = true;
  }

  #setCadence(cadence: Cadence): void {
    // Updated in place: a new object that lives until the next run is freed only by a full garbage collection.
    this.#cadence = Object.assign(this.#cadence ?? cadence, cadence);
    this.#host.wheel.set(this.#regularTimer, cadence.dueMs);
    this.#regularDueMs = this.#host.wheel.dueMsOf(this.#regularTimer);
  }

  /** The next run was scheduled for a passing check, whose interval may be longer. */
  #shortenInterval(nowMs: number): void {
    const intervalMs = this.#regularIntervalMs();
    if (this.#cadence === null || isWithinInterval(this.#cadence, intervalMs, nowMs)) return;
    this.#setCadence(startCadence(intervalMs, nowMs, this.#host.random));
  }

  #startSkippedRun(nowMs: number): void {
    if (!this.#hasSkippedRun || this.#runner.pendingCount > 0) return;
    this.#hasSkippedRun = false;
    // While the node is suspect, the rechecks replace the skipped run.
    if (!this.#isSuspicious()) this.startRun(nowMs);
  }

  #regularIntervalMs(): number {
    return rules.intervalMs(this.#reporter.streak, this.config, this.#host.stretch());
  }

  // Extra runs

  #onExtraTimer(): void {
    const nowMs = this.#host.clock.monotonicMs();
    this.#host.wheel.cancel(this.#extraTimer);
    const isFirstRun = this.#isFirstRunEarly;
    this.#isFirstRunEarly = false;
    if (this.#isProbing(nowMs)) this.#continueProbe(isFirstRun, nowMs);
    else if (this.isAssigned) this.#recheck(isFirstRun, nowMs);
    else if (this.#runner.isIdle) this.#host.onFinished(this);
    else this.#scheduleExtra(nowMs + this.#fastMs());
  }

  #continueProbe(isFirstRun: boolean, nowMs: number): void {
    const intervalMs = this.#probeIntervalMs();
    const dueMs = this.#runner.lastStartMs + intervalMs;
    const isTooEarly = !isFirstRun && intervalMs > this.#fastMs() && nowMs < dueMs;
    if (!isTooEarly && this.#hasCapacity()) this.startRun(nowMs);
    // The timer fires at the end of the probe at the latest, so that an unassigned watch finishes then.
    const endMs = Math.max(this.#probeUntilMs, nowMs + this.#fastMs());
    this.#scheduleExtra(Math.min(isTooEarly ? dueMs : nowMs + intervalMs, endMs));
  }

  #recheck(isFirstRun: boolean, nowMs: number): void {
    const isDown = this.#isDown();
    if (isDown && !isFirstRun) return;
    const isUndecided = this.#runner.pendingCount > 0 || this.#isSuspicious();
    if (this.#hasCapacity() && (isFirstRun || this.#recheckBudget.take(nowMs))) this.startRun(nowMs);
    if (isUndecided && !isDown) this.#scheduleExtra(nowMs + this.#fastMs());
  }

  /** Sets the extra timer, unless it is already set for an earlier time. */
  #scheduleExtra(atMs: number): void {
    const { wheel } = this.#host;
    const isSooner = this.#extraTimer.tick === -1 || atMs < wheel.dueMsOf(this.#extraTimer);
    if (isSooner && !this.#isClosed) wheel.set(this.#extraTimer, atMs);
  }

  /** When to recheck a failure. A first refusal is rechecked as soon as a second one would count separately. */
  #recheckAtMs(observation: Observation, nowMs: number): number {
    const { refusals, refusedAtMs } = this.#reporter.streak;
    const isRefusal = observation.outcome === "failed" && observation.reason === "refused";
    return isRefusal && refusals === 1 ? refusedAtMs + REFUSAL_GAP_MS : this.#nextFastRunMs(nowMs);
  }

  #nextFastRunMs(nowMs: number): number {
    return Math.max(nowMs, this.#runner.lastStartMs + this.#fastMs());
  }

  #fastMs(): number {
    return rules.fastIntervalMs(this.config, this.#host.stretch());
  }

  #probeIntervalMs(): number {
    const isUndecided = this.#runsWithoutPass < rules.failedProbeRunsMax(this.config);
    const limitMs = isUndecided ? this.#host.probeIntervalMinMs() : Infinity;
    return Math.max(this.#fastMs(), Math.min(limitMs, this.#regularIntervalMs()));
  }

  #hasCapacity(): boolean {
    return this.#runner.pendingCount < rules.concurrentRunsMax(this.config);
  }

  #isProbing(nowMs: number): boolean {
    return nowMs < this.#probeUntilMs;
  }

  #isDown(): boolean {
    return rules.isDown(this.#reporter.streak, this.config);
  }

  #isSuspicious(): boolean {
    return rules.isSuspicious(this.#reporter.streak, this.config);
  }
}
