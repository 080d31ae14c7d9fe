import { jitteredBackoffMs } from "../../common/async/backoff.js";
import type { Clock } from "../../common/async/clock.js";
import type { Random } from "../../common/async/random.js";
import type { ApplyOutcome, Bundle } from "../../appliers/applier.js";
import { waitingState } from "./ledger.js";
import type { LedgerLine } from "./ledger.js";

export type TargetOptions = {
  readonly target: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Hands the bundle on; false: nobody is there to take it. Its outcome comes back through `answer`. */
  readonly send: (bundle: Bundle) => boolean;
  /** How long an update may take by the settings of the proxy. Milliseconds. */
  readonly timeoutMs?: () => number;
  /** The line has converged, failed, changed its error, or waits for long. */
  readonly onSettled: (line: LedgerLine) => void;
};

/** The jitter keeps proxies that failed for the same reason from being retried at the same moment. */
const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 30_000, jitter: [0.8, 1.2] } as const;
/** The shortest wait for the result of an update, which covers the default timeouts. */
const ANSWER_MIN_MS = 60_000;
/** Before that it is told to be late: most take a fraction of a second. */
const LATE_MS = 10_000;

const UNHEARD = "The agent is disconnected; the proxy keeps its current configuration";

/** One proxy of one balancer: sends what is wanted, and again until it is there. */
export class Target {
  readonly #options: TargetOptions;
  #wanted: Bundle | null = null;
  #isReachable = true;
  #isInFlight = false;
  #hasConverged = false;
  #last: ApplyOutcome | null = null;
  #error = "";
  #isDrifted = false;
  #failures = 0;
  #sinceMs: number;
  /** Since when it has not run what it should; null: it does. */
  #lagSinceMs: number | null = null;
  #cancelTimer: () => void = () => undefined;
  #isClosed = false;

  constructor(options: TargetOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.monotonicMs();
  }

  /** Orders a bundle, unless the same generation is ordered, or there, already. */
  want(bundle: Bundle): void {
    if (this.#wanted?.generation === bundle.generation) return;
    this.#wanted = bundle;
    this.#lagSinceMs ??= this.#options.clock.monotonicMs();
    this.#failures = 0;
    this.#error = "";
    this.#isDrifted = false;
    this.#hasConverged = false;
    // With another order on its way, what it held before says nothing.
    if (!this.#isInFlight && this.#holds(bundle.generation)) this.#converge();
    else this.#dispatch();
  }

  /** Sends the wanted bundle again, whatever is known: somebody asked, or the proxy came back. */
  resend(): void {
    this.#isReachable = true;
    this.#failures = 0;
    if (this.#wanted !== null) this.#dispatch();
  }

  /** As `resend`, and has the proxy read it anew whatever it runs. */
  reload(): void {
    if (this.#wanted !== null) this.#wanted = { ...this.#wanted, mustReload: true, isUrgent: true };
    this.resend();
  }

  /** This coordinator leads now: what it orders from here on bears its term. The same generation as wanted. */
  lead(bundle: Bundle): void {
    if (this.#wanted?.generation === bundle.generation) this.#wanted = bundle;
    if (!this.#hasConverged) this.resend();
  }

  /** Came back: what it said it holds may be what is wanted. */
  found(wanted: Bundle): void {
    this.#isReachable = true;
    // What was on its way went down with the old stream.
    this.#isInFlight = false;
    if (this.#wanted?.generation !== wanted.generation) this.want(wanted);
    else if (this.#holds(wanted.generation)) this.#converge();
    else this.resend();
  }

  lost(): void {
    this.#isReachable = false;
    this.#isInFlight = false;
    this.#cancelTimer();
  }

  /** What the proxy said it holds without having been asked (in an agent's Hello). */
  report(outcome: ApplyOutcome): void {
    this.#last = outcome;
    this.#sinceMs = this.#options.clock.monotonicMs();
  }

  /** Told without having been asked: what had converged may have drifted. */
  sighted(outcome: ApplyOutcome): void {
    const hasDrifted =
      this.#isReachable &&
      outcome.wantedGeneration === this.wantedGeneration &&
      !isHolding(outcome, this.wantedGeneration);
    if (hasDrifted && this.#hasConverged) this.drift(outcome);
    else this.report(outcome);
  }

  answer(outcome: ApplyOutcome): void {
    if (this.#isClosed) return;
    this.report(outcome);
    // An answer to an older order: the newer one is on its way.
    if (this.#wanted === null || outcome.wantedGeneration !== this.#wanted.generation) return;
    this.#isInFlight = false;
    this.#cancelTimer();
    this.#isReachable = true;
    if (outcome.error === "" && this.#holds(this.#wanted.generation)) this.#converge();
    else
      this.#fail(
        outcome.error ||
          `The update did not take effect (applied generation: ${outcome.appliedGeneration || "none"})`,
      );
  }

  /** A look at the proxy showed something else than what it had converged to: order it again. */
  drift(seen: { appliedGeneration: string; observedGeneration: string; error: string }): void {
    if (this.#wanted === null || this.#isInFlight || !this.#hasConverged) return;
    if (this.#last !== null) this.#last = { ...this.#last, ...seen };
    this.#isDrifted = true;
    this.#hasConverged = false;
    this.#lagSinceMs = this.#options.clock.monotonicMs();
    this.#error = seen.error || "The proxy's configuration differs from the one that was applied";
    this.#settled();
    this.#dispatch();
  }

  get isConverged(): boolean {
    return this.#hasConverged;
  }

  get wantedGeneration(): string {
    return this.#wanted?.generation ?? "";
  }

  line(): LedgerLine {
    return {
      target: this.#options.target,
      wantedGeneration: this.wantedGeneration,
      appliedGeneration: this.#last?.appliedGeneration ?? "",
      observedGeneration: this.#last?.observedGeneration ?? "",
      state: this.#state(),
      error: this.#error === "" && !this.#isReachable ? UNHEARD : this.#error,
      warnings: this.#last?.warnings ?? [],
      ageMs: this.#options.clock.monotonicMs() - this.#sinceMs,
      lagMs: this.#lagMs(),
      method: this.#last?.method ?? "",
      durationMs: this.#last?.durationMs ?? 0,
      health: null,
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
  }

  #state(): LedgerLine["state"] {
    if (!this.#isReachable) return "unreachable";
    if (this.#hasConverged) return "converged";
    if (this.#isDrifted) return "drifted";
    return this.#error === "" ? waitingState(this.#lagMs()) : "failed";
  }

  #lagMs(): number {
    return this.#lagSinceMs === null ? 0 : this.#options.clock.monotonicMs() - this.#lagSinceMs;
  }

  #holds(generation: string): boolean {
    return this.#last !== null && isHolding(this.#last, generation);
  }

  #dispatch(): void {
    this.#cancelTimer();
    if (this.#isClosed || this.#wanted === null) return;
    const bundle = this.#wanted;
    if (!this.#options.send(bundle)) {
      this.#isReachable = false;
      this.#isInFlight = false;
      // Another coordinator may order it, and says when that was done: what counts here is the newest order.
      this.#lagSinceMs = this.#options.clock.monotonicMs();
      return;
    }
    this.#isInFlight = true;
    const { clock } = this.#options;
    this.#cancelTimer = clock.deadline(LATE_MS, () => {
      if (this.#error === "") this.#settled();
      const answerMs = Math.max(ANSWER_MIN_MS, this.#options.timeoutMs?.() ?? 0);
      this.#cancelTimer = clock.deadline(answerMs - LATE_MS, () => {
        this.#isInFlight = false;
        this.#fail(`The update was not confirmed within ${Math.round(answerMs / 1_000)} s`);
      });
    });
  }

  #converge(): void {
    this.#hasConverged = true;
    this.#lagSinceMs = null;
    if (this.#wanted !== null) this.#wanted = { ...this.#wanted, mustReload: false };
    this.#isDrifted = false;
    this.#failures = 0;
    this.#error = "";
    this.#settled();
  }

  #fail(error: string): void {
    this.#isDrifted = false;
    this.#error = error;
    this.#failures++;
    this.#settled();
    const waitMs = jitteredBackoffMs(RETRY_BACKOFF, this.#failures, this.#options.random);
    this.#cancelTimer = this.#options.clock.after(waitMs, () => this.#dispatch());
  }

  #settled(): void {
    this.#options.onSettled(this.line());
  }
}

function isHolding(
  seen: Pick<ApplyOutcome, "appliedGeneration" | "observedGeneration" | "error">,
  generation: string,
): boolean {
  if (seen.error !== "" || seen.appliedGeneration !== generation) return false;
  return seen.observedGeneration === "" || seen.observedGeneration === generation;
}
