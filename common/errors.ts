/** Machine-readable error codes. Each error also has a message for people. */
export type ErrorCode =
  | "CONFIG_INVALID"
  | "CONFIG_UNREADABLE"
  | "CONFLICT"
  | "NOT_FOUND"
  | "NOT_LEADER"
  | "INVALID_ARGUMENT"
  | "UNREACHABLE"
  /** The requested change may or may not have been applied. */
  | "OUTCOME_UNKNOWN"
  /** The certificate is missing or untrusted. */
  | "UNAUTHENTICATED"
  /** The caller is authenticated but not authorized. */
  | "PERMISSION_DENIED"
  /** The join token or passphrase is missing, wrong, expired or used up. */
  | "NOT_ADMITTED"
  | "TIMED_OUT"
  /** Too many requests are queued. Nothing was changed, and the caller can retry shortly. */
  | "OVERLOADED"
  | "DISK_FAILED"
  /** The request was not applied, unless the message says that it may be. Writes resume when there is space. */
  | "DISK_FULL"
  | "LOG_CORRUPT"
  | "LOG_LOCKED"
  /** The data was written by a newer version and cannot be read. */
  | "VERSION_UNSUPPORTED"
  /** This build of the program lacks the module that is needed. */
  | "UNIMPLEMENTED"
  | "LISTEN_FAILED"
  | "ALREADY_RUNNING"
  | "NOT_RUNNING"
  | "COMMAND_FAILED"
  | "STOPPING";

/** An expected failure, caused by the environment or by operator input. Bugs throw AssertionError instead. */
export class ClusterduckError extends Error {
  override readonly name = "ClusterduckError";
  readonly code: ErrorCode;
  /** The command or step that fixes the problem, if there is one. */
  readonly hint: string | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    /** A string is the hint. */
    options: string | { cause?: unknown; hint?: string | undefined } = {},
  ) {
    const { cause, hint } = typeof options === "string" ? { cause: undefined, hint: options } : options;
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.hint = hint;
  }
}

/** An error whose message is `action`, such as "Cannot read the file", followed by the message of its cause. */
export function causedBy(cause: unknown, code: ErrorCode, action: string, hint?: string): ClusterduckError {
  return new ClusterduckError(code, `${action}: ${messageOf(cause)}`, { cause, hint });
}

/** The message of anything thrown, on one line. */
export function messageOf(thrown: unknown): string {
  // Connecting to a host with several addresses fails with one error per address and an empty message.
  if (thrown instanceof AggregateError && thrown.message === "")
    return [...new Set(thrown.errors.map(messageOf))].join("; ");
  const message = thrown instanceof Error ? thrown.message || thrown.name : describeNonError(thrown);
  return message.replaceAll(/\s+/g, (blanks) => (blanks.includes("\n") ? " " : blanks));
}

/** gRPC throws plain objects, whose message is in `details`. Falls back to the code. */
function describeNonError(thrown: unknown): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  const { details, code } = thrown as { readonly details?: string; readonly code?: string | number };
  return String(details || code || `an object with ${Object.keys(thrown).join(", ")}`);
}

/** Whether an error has this code: a system's, such as ENOENT, or an `ErrorCode`. */
export function hasCode(thrown: unknown, code: string): boolean {
  return thrown instanceof Error && "code" in thrown && thrown.code === code;
}

/** The result of the synchronous `attempt`, or `fallback` if it throws. Only for errors whose cause does not matter. */
export function tryOr<Result>(attempt: () => Result, fallback: Result): Result {
  try {
    return attempt();
  } catch {
    return fallback;
  }
}

/** Makes the compiler check that a switch is exhaustive. */
export function assertNever(value: never): never {
  throw new Error(`Unexpected value: ${JSON.stringify(value)}`);
}

/** `Invalid limit 0: expected 1 to 100`. `what` names the argument, usually with its value. */
export function invalidArgument(what: string, expected: string, hint?: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid ${what}: expected ${expected}`, { hint });
}

/** A failure that we detect ourselves, with the code that Node.js or the operating system would give it. */
export function systemError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}
