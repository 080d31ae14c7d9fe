/** Helpers for deciding whether to retry a call to the coordinators, and for waiting before the retry. */
import { ClusterduckError } from "../../common/errors.js";
import { isServerError } from "../../common/grpc/status.js";
import { systemClock } from "../../common/async/clock.js";

const RECONNECT_DELAY_MS = 500;

/** Whether a retry may succeed: the coordinator is unreachable, slow, stopping or without a leader. */
export function isTransientError(thrown: unknown): boolean {
  return (
    thrown instanceof ClusterduckError &&
    ["UNREACHABLE", "NOT_LEADER", "STOPPING", "TIMED_OUT"].includes(thrown.code)
  );
}

/**
 * Whether a coordinator responded that it knows no leader. The request then had no effect: a coordinator that is unsure
 * returns OUTCOME_UNKNOWN.
 */
export function isNoLeaderError(thrown: unknown): thrown is ClusterduckError {
  if (!(thrown instanceof ClusterduckError)) return false;
  return thrown.code === "NOT_LEADER" || (thrown.code === "UNREACHABLE" && isServerError(thrown));
}

/** Waits for the reconnect delay. Resolves early if `signal` aborts. */
export function waitBeforeReconnect(signal: AbortSignal): Promise<void> {
  return systemClock.sleep(RECONNECT_DELAY_MS, signal);
}
