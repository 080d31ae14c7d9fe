import { systemClock } from "../../common/async/clock.js";
import { Deadline } from "../../common/async/deadline.js";
import type { CallOptions } from "../../common/grpc/service.js";

export type TimeLeft = {
  /** The options for the next attempt. */
  readonly left: () => CallOptions;
  /** Call it when the last attempt has ended. */
  readonly cancel: () => void;
};

/** Shares the timeout of a call between its attempts. */
export function timeLeft(options: CallOptions): TimeLeft {
  const { timeoutMs } = options;
  if (timeoutMs === undefined) return { left: () => options, cancel: () => undefined };
  const deadline = new Deadline(systemClock, timeoutMs, () => undefined);
  return {
    left: () => ({ ...options, timeoutMs: Math.max(1, deadline.remainingMs) }),
    cancel: deadline.cancel,
  };
}
