import { systemClock } from "../../common/async/clock.js";
import { Deadline } from "../../common/async/deadline.js";
import type { CallOptions } from "../../common/grpc/service.js";

export type CallDeadline = {
  /** Call options for the next attempt, with the remaining time as the timeout. */
  readonly remaining: () => CallOptions;
  /** Stops the timer. Call it after the last attempt. */
  readonly cancel: () => void;
};

/** Shares the timeout of a call between its attempts. A stall of this process extends the timeout, up to a limit. */
export function startCallDeadline(options: CallOptions): CallDeadline {
  const { timeoutMs } = options;
  if (timeoutMs === undefined) return { remaining: () => options, cancel: () => undefined };
  const deadline = new Deadline(systemClock, timeoutMs, () => undefined);
  return {
    remaining: () => ({ ...options, timeoutMs: Math.max(1, deadline.remainingMs) }),
    cancel: deadline.cancel,
  };
}
