import type { Clock } from "./clock.js";

/** Intervals that are multiples of this are rounded. */
const ROUND_MS = 500;
const ROUND_MAX_MS = 1_000;
/** A timer may fire this early. */
export const EARLY_MS = 5;

/**
 * The time until a periodic task runs again: at most about `intervalMs`, and ending on a round time. All such tasks of a
 * process then share their wake-ups, each of which costs more than most tasks.
 */
export function untilRoundMs(clock: Pick<Clock, "monotonicMs">, intervalMs: number): number {
  if (intervalMs === 0 || intervalMs % ROUND_MS !== 0) return intervalMs;
  const roundMs = intervalMs % ROUND_MAX_MS === 0 ? ROUND_MAX_MS : ROUND_MS;
  const nowMs = clock.monotonicMs();
  return Math.ceil(Math.floor((nowMs + intervalMs + EARLY_MS) / roundMs) * roundMs - nowMs);
}

/** The first multiple of `intervalMs` after `nowMs`. Timers that are set to such times share their wake-ups. */
export function nextRoundMs(nowMs: number, intervalMs: number): number {
  return (Math.floor(nowMs / intervalMs) + 1) * intervalMs;
}

/** The pause of a loop that polls; see `untilRoundMs`. Resolves early when `signal` aborts. */
export function pollPause(
  clock: Pick<Clock, "monotonicMs" | "sleep">,
  intervalMs: number,
  signal?: AbortSignal,
): Promise<void> {
  return clock.sleep(untilRoundMs(clock, intervalMs), signal);
}

/** Like `setInterval`, on an injected clock. The returned function cancels. */
export function repeatEvery(
  clock: Pick<Clock, "after" | "monotonicMs">,
  intervalMs: number,
  callback: () => void,
): () => void {
  const onTimer = (): void => {
    cancel = clock.after(untilRoundMs(clock, intervalMs), onTimer);
    callback();
  };
  let cancel = clock.after(untilRoundMs(clock, intervalMs), onTimer);
  return () => cancel();
}

/** Like `repeatEvery`, but waits `pauseMs` before each call, so calls never overlap. `task` must handle its errors. */
export function repeatWithPause(clock: Clock, pauseMs: number, task: () => Promise<void>): () => void {
  let isCancelled = false;
  const onTimer = (): void =>
    void task().finally(() => {
      if (!isCancelled) cancel = clock.after(untilRoundMs(clock, pauseMs), onTimer);
    });
  let cancel = clock.after(untilRoundMs(clock, pauseMs), onTimer);
  return () => {
    isCancelled = true;
    cancel();
  };
}
