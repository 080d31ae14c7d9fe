/** Errors returned by the replicated log. `action` starts the message, as in "Cannot commit the change". */
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { MAX_ENTRY_BYTES } from "./replicated-log.js";

const NO_QUORUM_HINT =
  "A majority of the coordinators must be running and able to reach each other. Check: duckctl coordinators list";

export function assertFitsInEntry(payload: Uint8Array): void {
  if (payload.length <= MAX_ENTRY_BYTES) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot commit a change of ${payload.length} bytes: the limit for one log entry is ${MAX_ENTRY_BYTES} bytes`,
  );
}

export function stoppingError(action: string): ClusterduckError {
  return new ClusterduckError("STOPPING", `${action}: the coordinator is stopping`);
}

/** A timeout while waiting for a leader. The request had no effect. */
export function noLeaderError(action: string, waitedMs: number): ClusterduckError {
  return new ClusterduckError(
    "NOT_LEADER",
    `${action}: no leader was elected within ${formatDuration(waitedMs)}`,
    { hint: NO_QUORUM_HINT },
  );
}

export function unconfirmedReadError(action: string, waitedMs: number): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    `${action}: no leader was confirmed by a quorum within ${formatDuration(waitedMs)}`,
    { hint: NO_QUORUM_HINT },
  );
}

export function outcomeUnknownError(action: string, reason: string): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    `${action}: ${reason}. The outcome is unknown: it may still take effect`,
    {
      hint: "Check whether it took effect before you try again",
    },
  );
}

/** The request had no effect. @param backlog The queued work, such as "100000 reads". */
export function overloadedError(action: string, backlog: string): ClusterduckError {
  return new ClusterduckError("OVERLOADED", `${action}: ${backlog} are already waiting`, {
    hint: "Try again in a moment. Requests pile up while the coordinators have no quorum",
  });
}

/** For a write that is retried until the disk has space, so the change may still be committed. */
export function pendingOnFullDiskError(error: ClusterduckError): ClusterduckError {
  const message = `${error.message}. The change is still pending and may take effect when disk space is available`;
  return new ClusterduckError("DISK_FULL", message, { cause: error, hint: error.hint });
}

/** The log has stopped permanently, after an I/O failure or a bug. */
export function logFailedError(action: string, failure: unknown): ClusterduckError {
  const message = `${action}: the replicated log stopped after a failure (${messageOf(failure)})`;
  if (failure instanceof ClusterduckError) {
    return new ClusterduckError(failure.code, message, { cause: failure, hint: failure.hint });
  }
  return new ClusterduckError("COMMAND_FAILED", message, {
    cause: failure,
    hint: "See the coordinator's log output for details, then restart it",
  });
}

/** For stored data in a format that this version cannot read. */
export function newerFormatError(message: string): ClusterduckError {
  const hint = "A newer version of clusterduck wrote it. Upgrade this coordinator";
  return new ClusterduckError("VERSION_UNSUPPORTED", message, { hint });
}

/** For a data directory of another coordinator. Taking over its ID while it runs would start a clone. */
export function foreignDirectoryHint(owner: string): string {
  return `If "${owner}" runs elsewhere, set coordinator.data_dir to this coordinator's own directory, or to an empty one. Otherwise set coordinator.id to "${owner}"`;
}
