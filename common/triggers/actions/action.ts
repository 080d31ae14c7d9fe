import type { Clock } from "../../async/clock.js";
import type { RecipientResult } from "../../model/recipient.js";

/** How much of a run's output is kept in its record. */
export const OUTPUT_TAIL_BYTES = 4_096;

/** The daemon's variables that every command gets, regardless of `inherit_env`. */
export const ALWAYS_PASSED = ["PATH", "HOME", "LANG", "TZ", "TMPDIR"] as const;

export type ActionOutcome = {
  readonly isSuccess: boolean;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly outputTail: string;
  /** Why the action failed. Empty on success. */
  readonly error: string;
  /** The index of the action that failed. Absent if unknown. */
  readonly position?: number;
  /** Nothing was executed, so another run repeats no effect. */
  readonly isNotStarted?: boolean;
  /** After a failure, the minimum delay before a retry. Null if the failure is permanent. */
  readonly retryAfterMs?: number | null;
  /** The action failed for only some recipients, so the following actions still run. */
  readonly isPartial?: boolean;
  /** Replaces the run's `recipients`. Absent: they are unchanged. */
  readonly recipients?: readonly RecipientResult[];
};

/** The outcome of running no commands. */
export const EMPTY_OUTCOME: ActionOutcome = {
  isSuccess: true,
  exitCode: null,
  signal: null,
  outputTail: "",
  error: "",
};

/** A failure without an exit code or output. */
export function failedOutcome(error: string): ActionOutcome {
  return { ...EMPTY_OUTCOME, isSuccess: false, error };
}

/** A failure before anything was executed. */
export function notStartedOutcome(error: string): ActionOutcome {
  return { ...failedOutcome(error), isNotStarted: true };
}

export type ActionContext = {
  /** An idempotency key: the same for all attempts of this action for this event. Letters, digits, `_` and `-`. */
  readonly key: string;
  readonly env: Readonly<Record<string, string>>;
  /** The event as one line of JSON. */
  readonly input: string;
  /** Mail recipients that accepted or permanently refused the mail in earlier attempts of this run. */
  readonly recipients?: readonly RecipientResult[] | undefined;
  readonly clock: Clock;
  /** Cancels the action. */
  readonly signal: AbortSignal;
  /** Called with each command's process group when it starts. */
  readonly onStarted?: (pid: number) => void;
};
