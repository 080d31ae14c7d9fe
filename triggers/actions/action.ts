import type { Clock } from "../../common/async/clock.js";
import type { RecipientResult } from "../../common/model/recipient.js";

/** How much of a run's output is kept in its record, bytes. */
export const OUTPUT_TAIL_BYTES = 4_096;

/** Variables of our own that each command gets, to find its programs, whatever `inherit_env` says. */
export const ALWAYS_PASSED = ["PATH", "HOME", "LANG", "TZ", "TMPDIR"] as const;

export type ActionOutcome = {
  readonly isSuccess: boolean;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly outputTail: string;
  /** Empty when all went well. */
  readonly error: string;
  /** Which of a run's actions failed, from 0; left out: nobody can say. */
  readonly position?: number;
  /** After a failure: how long another attempt waits at least, milliseconds; null: it would fail alike, so there is none. */
  readonly retryAfterMs?: number | null;
  /** The action failed for only some recipients, so the following actions still run. */
  readonly isPartial?: boolean;
  /** Replaces the run's `recipients`. Absent: they are unchanged. */
  readonly recipients?: readonly RecipientResult[];
};

/** Before the first command: what an action without any would say. */
export const NOTHING_DONE: ActionOutcome = {
  isSuccess: true,
  exitCode: null,
  signal: null,
  outputTail: "",
  error: "",
};

export type ActionContext = {
  /** The same for all attempts to do this action for this event, and for nothing else: letters, digits, `_` and `-`. */
  readonly key: string;
  readonly env: Readonly<Record<string, string>>;
  /** The event as one line of JSON. */
  readonly input: string;
  /** Mail recipients that earlier attempts of this run have settled. */
  readonly recipients?: readonly RecipientResult[] | undefined;
  readonly clock: Clock;
  /** Ends what is under way. */
  readonly signal: AbortSignal;
  /** Told each command's process group when it begins. */
  readonly onStarted?: (pid: number) => void;
};
