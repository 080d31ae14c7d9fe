import type { Clock } from "./clock.js";

/** Like `setInterval`, on an injected clock. The returned function cancels. */
export function repeatEvery(
  clock: Pick<Clock, "after">,
  intervalMs: number,
  callback: () => void,
): () => void {
  const onTimer = (): void => {
    cancel = clock.after(intervalMs, onTimer);
    callback();
  };
  let cancel = clock.after(intervalMs, onTimer);
  return () => cancel();
}

/** Like `repeatEvery`, but waits `pauseMs` before each call, so calls never overlap. `task` must handle its errors. */
export function repeatWithPause(clock: Clock, pauseMs: number, task: () => Promise<void>): () => void {
  let isCancelled = false;
  const onTimer = (): void =>
    void task().finally(() => {
      if (!isCancelled) cancel = clock.after(pauseMs, onTimer);
    });
  let cancel = clock.after(pauseMs, onTimer);
  return () => {
    isCancelled = true;
    cancel();
  };
}
