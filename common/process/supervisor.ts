import { backoffMs } from "../async/backoff.js";
import type { Backoff } from "../async/backoff.js";
import type { Clock } from "../async/clock.js";

export type RestartPolicy = Backoff & {
  /** A crash after this much uptime counts as the first again. Only for `keepRunning`. Default: never. */
  readonly stableAfterMs?: number;
  /** How many consecutive crashes get the delay `firstMs` before it starts to double. Default: 1. */
  readonly fastRestarts?: number;
};

/**
 * Counts the consecutive crashes of a child process and delays its restart. The owner starts and stops the process:
 * in `keepRunning` if it must always run, or on demand unless `isBackingOff`.
 */
export class Supervisor {
  readonly #policy: RestartPolicy;
  readonly #clock: Clock;
  #crashes = 0;
  #startedAtMs = 0;
  #delayMs = 0;
  #restartAtMs = -Infinity;

  constructor(policy: RestartPolicy, clock: Clock) {
    this.#policy = policy;
    this.#clock = clock;
  }

  get isBackingOff(): boolean {
    return this.#clock.monotonicMs() < this.#restartAtMs;
  }

  /**
   * Repeats `runOnce`, which runs the process until it exits. After a crash it calls `recordCrash`, cleans up and returns
   * "restart"; the delay starts then. @returns Any other result of `runOnce`, or null if `signal` aborted between two runs.
   */
  async keepRunning<T>(signal: AbortSignal, runOnce: () => Promise<T | "restart">): Promise<T | null> {
    while (!signal.aborted) {
      this.#startedAtMs = this.#clock.monotonicMs();
      const result = await runOnce();
      if (result !== "restart") return result;
      await this.#clock.sleep(this.#delayMs, signal);
    }
    return null;
  }

  /** Counts a crash and sets the delay. @param wasReady If false, the uptime does not count as stable. */
  recordCrash({ wasReady = true } = {}): { crashes: number; uptimeMs: number; delayMs: number } {
    const { stableAfterMs = Infinity, fastRestarts = 1 } = this.#policy;
    const nowMs = this.#clock.monotonicMs();
    const uptimeMs = nowMs - this.#startedAtMs;
    this.#crashes = wasReady && uptimeMs >= stableAfterMs ? 1 : this.#crashes + 1;
    this.#delayMs = backoffMs(this.#policy, this.#crashes - fastRestarts + 1);
    this.#restartAtMs = nowMs + this.#delayMs;
    return { crashes: this.#crashes, uptimeMs, delayMs: this.#delayMs };
  }

  /** The process has proved to work, so its next crash counts as the first. */
  resetCrashes(): void {
    this.#crashes = 0;
  }
}
