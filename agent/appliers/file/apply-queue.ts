import type { Clock } from "../../../common/async/clock.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import { serialQueue } from "../../../common/async/serial-queue.js";
import { isOlderToken } from "../../../common/model/delivery.js";
import type { ApplyOutcome, Bundle } from "../applier.js";
import type { AttemptResult } from "./apply-job.js";

export type ApplyQueueOptions = {
  readonly clock: Clock;
  /** Debounce time: a non-urgent bundle is applied once no further bundle has arrived for this long. */
  readonly quietMs: number;
  /** The longest total debounce time, counted from the first bundle. */
  readonly quietMaxMs: number;
  readonly execute: (bundle: Bundle, signal: AbortSignal) => Promise<ApplyOutcome & AttemptResult>;
};

/** Applies one bundle at a time. Bundles that arrive in the meantime are coalesced, and only the newest is applied. */
export interface ApplyQueue {
  /** Resolves with the outcome of this bundle, or of the newer one that replaced it. */
  submit(bundle: Bundle, signal: AbortSignal): Promise<ApplyOutcome>;
  /** Runs `read` between two updates. */
  whenIdle<Result>(read: () => Promise<Result>): Promise<Result>;
  /** Whether another bundle is waiting behind the current one. */
  hasNewer(): boolean;
  /** Whether that bundle will be applied without debouncing. */
  hasUrgent(): boolean;
  /** Aborts when an urgent bundle is waiting, so that the current update stops waiting for its reload. */
  preemption(): AbortSignal;
}

type Resolve = (outcome: ApplyOutcome) => void;

type PendingUpdate = {
  bundle: Bundle;
  isUrgent: boolean;
  /** Also if a later bundle has replaced the one with the new primary. */
  hasNewPrimary: boolean;
  readonly firstMs: number;
  lastMs: number;
  signal: AbortSignal;
  resolve: Resolve;
  /** The callers whose bundles this one has replaced. */
  readonly replaced: Resolve[];
};

export function createApplyQueue({ clock, quietMs, quietMaxMs, execute }: ApplyQueueOptions): ApplyQueue {
  let waiting: PendingUpdate | null = null;
  let isRunning = false;
  const exclusively = serialQueue();
  let debounceWakeup: AbortController | null = null;
  let preemption = new AbortController();
  /** The last update failed to apply a new primary, so no timer may delay the update that replaces it. */
  let isPrimaryPending = false;

  async function drain(): Promise<void> {
    for (;;) {
      await debounce();
      const didApply = await exclusively(async () => {
        const next = waiting;
        waiting = null;
        if (next === null) return false;
        const { hasNewPrimary } = next;
        const bundle =
          hasNewPrimary || isPrimaryPending ? { ...next.bundle, hasNewPrimary: true } : next.bundle;
        preemption = new AbortController();
        const { isUnfinished = false, ...outcome } = await execute(bundle, next.signal);
        isPrimaryPending = hasNewPrimary && outcome.error !== "";
        settle(next, outcome, isUnfinished);
        return true;
      });
      if (!didApply || waiting === null) break;
    }
    isRunning = false;
  }

  function settle(update: PendingUpdate, outcome: ApplyOutcome, isUnfinished: boolean): void {
    // The next update carries the removal that this one did not apply.
    if (waiting !== null && outcome.error !== "") waiting.isUrgent ||= update.isUrgent;
    if (isUnfinished && waiting !== null && !isOlderToken(waiting.bundle.fencing, update.bundle.fencing)) {
      waiting.replaced.push(...update.replaced, update.resolve);
      return;
    }
    for (const resolve of update.replaced) resolve({ ...outcome, isDuplicate: true });
    update.resolve(outcome);
  }

  async function debounce(): Promise<void> {
    while (waiting !== null && !waiting.isUrgent && !isPrimaryPending && !waiting.signal.aborted) {
      const applyAtMs = Math.min(waiting.lastMs + quietMs, waiting.firstMs + quietMaxMs);
      const waitMs = applyAtMs - clock.monotonicMs();
      if (waitMs <= 0) return;
      debounceWakeup = new AbortController();
      await withAnySignal([debounceWakeup.signal, waiting.signal], (signal) => clock.sleep(waitMs, signal));
    }
  }

  return {
    submit: (bundle, signal) =>
      new Promise((resolve) => {
        const nowMs = clock.monotonicMs();
        if (waiting === null) {
          waiting = {
            bundle,
            isUrgent: bundle.isUrgent,
            hasNewPrimary: false,
            firstMs: nowMs,
            lastMs: nowMs,
            signal,
            resolve,
            replaced: [],
          };
        } else {
          if (isOlderToken(bundle.fencing, waiting.bundle.fencing)) waiting.replaced.push(resolve);
          else {
            waiting.replaced.push(waiting.resolve);
            waiting.resolve = resolve;
            waiting.bundle = waiting.bundle.mustReload === true ? { ...bundle, mustReload: true } : bundle;
            waiting.signal = signal;
          }
          waiting.isUrgent ||= bundle.isUrgent;
          waiting.lastMs = nowMs;
        }
        waiting.hasNewPrimary ||= bundle.hasNewPrimary === true;
        if (waiting.hasNewPrimary || waiting.isUrgent) preemption.abort();
        if (waiting.isUrgent) debounceWakeup?.abort();
        if (isRunning) return;
        isRunning = true;
        void drain();
      }),
    whenIdle: exclusively,
    hasNewer: () => waiting !== null,
    hasUrgent: () => waiting?.isUrgent === true,
    preemption: () => preemption.signal,
  };
}
