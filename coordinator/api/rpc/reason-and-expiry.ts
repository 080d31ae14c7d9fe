import { invalidArgument } from "../../../common/errors.js";

const DURATION_MAX_MS = 366 * 86_400_000;
const REASON_MAX_CHARS = 500;

/** Validates the operator's reason for a change. @throws ClusterduckError INVALID_ARGUMENT */
export function readReason({ reason }: { readonly reason: string }): string {
  if (reason.length <= REASON_MAX_CHARS && !/\p{Cc}/u.test(reason)) return reason;
  throw invalidArgument("reason", `one line of at most ${REASON_MAX_CHARS} characters`);
}

/** The expiry in Unix milliseconds, or null for a duration of 0. @throws ClusterduckError INVALID_ARGUMENT */
export function readExpiry({ durationMs }: { readonly durationMs: number }, nowMs: number): number | null {
  if (durationMs >= 0 && durationMs <= DURATION_MAX_MS)
    return durationMs === 0 ? null : Math.round(nowMs + durationMs);
  throw invalidArgument(`duration ${durationMs} ms`, "0 to 1 year");
}
