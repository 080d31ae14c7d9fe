import type { ErrorCode } from "./errors.js";
import { ClusterduckError } from "./errors.js";

/** Exit codes, the same for all programs. */
export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  notFound: 3,
  unreachable: 4,
  degraded: 5,
  conflict: 6,
  denied: 7,
  interrupted: 130,
} as const;

/** For `duckctl --help` and the reference. */
export const EXIT_MEANINGS: Readonly<Record<(typeof EXIT)[keyof typeof EXIT], string>> = {
  0: "success",
  1: "failure, and a retry may help; or config diff found differences",
  2: "invalid command line, value or configuration",
  3: "not found",
  4: "no coordinator is reachable, there is no leader, or the request timed out",
  5: "a check or test found a failure, or wait timed out",
  6: "conflict: the item exists, has changed, or is in the wrong state",
  7: "authentication failed or permission denied",
  130: "interrupted by Ctrl-C",
};

const BY_CODE: Partial<Readonly<Record<ErrorCode, number>>> = {
  INVALID_ARGUMENT: EXIT.usage,
  CONFIG_INVALID: EXIT.usage,
  CONFIG_UNREADABLE: EXIT.usage,
  NOT_FOUND: EXIT.notFound,
  NOT_RUNNING: EXIT.unreachable,
  NOT_LEADER: EXIT.unreachable,
  UNREACHABLE: EXIT.unreachable,
  OUTCOME_UNKNOWN: EXIT.unreachable,
  UNAUTHENTICATED: EXIT.denied,
  PERMISSION_DENIED: EXIT.denied,
  NOT_ADMITTED: EXIT.denied,
  TIMED_OUT: EXIT.unreachable,
  CONFLICT: EXIT.conflict,
  ALREADY_RUNNING: EXIT.conflict,
};

export function exitCodeOf(thrown: unknown): number {
  return thrown instanceof ClusterduckError ? (BY_CODE[thrown.code] ?? EXIT.failed) : EXIT.failed;
}
