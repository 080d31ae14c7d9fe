import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";

/** What whoever asks something of the log can be told. `action` begins with a capital: "Cannot commit the change". */

export function stopping(action: string): ClusterduckError {
  return new ClusterduckError("STOPPING", `${action}: the coordinator is stopping`);
}

/** Nothing has happened. */
export function noLeader(action: string, waitedMs: number): ClusterduckError {
  return new ClusterduckError(
    "NOT_LEADER",
    `${action}: no leader was elected within ${formatDuration(waitedMs)}`,
    {
      hint: "A majority of the coordinators must be running and able to reach each other. Check: duckctl coordinators list",
    },
  );
}

export function outcomeUnknown(action: string, why: string): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    `${action}: ${why}. The outcome is unknown: it may still take effect`,
    {
      hint: "Check whether it took effect before you try again",
    },
  );
}

/** Nothing has happened. */
export function overloaded(action: string, waiting: string): ClusterduckError {
  return new ClusterduckError("OVERLOADED", `${action}: ${waiting} are already waiting`, {
    hint: "Try again in a moment. Requests pile up while the coordinators have no quorum",
  });
}

/** A full disk keeps what it was to write. It may still happen. */
export function keptUntilThereIsRoom(error: ClusterduckError): ClusterduckError {
  const message = `${error.message}. The change is still pending and may take effect when disk space is available`;
  return new ClusterduckError("DISK_FULL", message, {
    cause: error,
    ...(error.hint === undefined ? {} : { hint: error.hint }),
  });
}

/** The log has stopped for good: the world let it down, or it has a bug. */
export function failed(action: string, failure: unknown): ClusterduckError {
  const message = `${action}: the replicated log stopped after a failure (${messageOf(failure)})`;
  if (failure instanceof ClusterduckError) {
    const { code, hint } = failure;
    return new ClusterduckError(code, message, { cause: failure, ...(hint === undefined ? {} : { hint }) });
  }
  return new ClusterduckError("COMMAND_FAILED", message, {
    cause: failure,
    hint: "See the coordinator's log output for details, then restart it",
  });
}
