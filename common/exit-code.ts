import type { ErrorCode } from "./errors.js";
import { ClusterduckError } from "./errors.js";

/** Exit codes, the same for all programs. */
export const EXIT = {
  ok: 0,
  /** Any failure that has no code of its own. `config diff` also returns it when it finds differences. */
  failed: 1,
  /** The command line or the configuration is invalid. */
  usage: 2,
  notFound: 3,
  unreachable: 4,
  /** The command worked, but found something unhealthy, or `wait` timed out. */
  degraded: 5,
  conflict: 6,
  denied: 7,
  interrupted: 130,
} as const;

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
