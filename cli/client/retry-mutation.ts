import { ulid } from "ulid";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { TransportError, isUnsent } from "../../common/grpc/transport-error.js";
import { RESPONSE_GRACE_MS } from "./query.js";
import { isNoLeaderError } from "./reconnect.js";
import { startCallDeadline } from "./deadline.js";
import { systemClock } from "../../common/async/clock.js";

/** Delay after each round through all servers. An election takes a second or two. */
const ROUND_DELAY_MS = 200;

/** A server's view of the coordinators: there is a leader, a quorum that can elect one, or no quorum. */
export type LeaderStatus = "hasLeader" | "electing" | "no-majority";

export type RetriedMutation = {
  /** Sends the request to the current server. */
  readonly attempt: (
    request: { readonly requestId?: string },
    options: CallOptions | undefined,
  ) => Promise<unknown>;
  /** Whether the request has a `requestId` field, which the coordinators use to deduplicate retries. */
  readonly hasRequestId: boolean;
  readonly servers: number;
  /** Advances to the next server. */
  readonly next: () => void;
  /** Whether the coordinators' feature level supports deduplication by request id. */
  readonly deduplicates: (options: CallOptions) => Promise<boolean>;
  /** Queries the current server's leader status. Used after a server has reported that it has no leader. */
  readonly leaderStatus: (options: CallOptions) => Promise<LeaderStatus>;
  readonly options: CallOptions | undefined;
};

/**
 * Retries a mutating call until its outcome is known or the call times out. All attempts share one request id, which
 * makes them idempotent. Without deduplication, a lost response is an error immediately.
 * A server without a leader has changed nothing, so the next one is tried: the first may be partitioned. Further
 * servers without a leader are skipped, because waiting there would use up the timeout and leave the outcome unknown.
 * @throws ClusterduckError OUTCOME_UNKNOWN; UNREACHABLE if no server is reachable or has a leader; or a server's error.
 */
export function retryMutation(mutation: RetriedMutation): Promise<unknown> {
  const { remaining, cancel } = startCallDeadline(mutation.options ?? {});
  return retryLoop(mutation, remaining).finally(cancel);
}

async function retryLoop(mutation: RetriedMutation, remaining: () => CallOptions): Promise<unknown> {
  const { attempt, hasRequestId, servers, next, options = {} } = mutation;
  const { signal = new AbortController().signal } = options;
  const request = hasRequestId ? { requestId: ulid() } : {};
  /** The error of the first attempt that may have been applied. */
  let uncertainError: ClusterduckError | null = null;
  /** The latest no-leader response. */
  let noLeaderError: ClusterduckError | null = null;
  let canDeduplicate = false;
  /** Number of consecutive servers that were unreachable or had no quorum. */
  let unavailableCount = 0;
  for (let attemptCount = 1; ; attemptCount++) {
    let thrown: unknown = noLeaderError;
    /** The change may have been applied, and a retry could apply it twice. */
    let isRetryUnsafe = false;
    let leaderStatus: LeaderStatus = "hasLeader";
    try {
      if (uncertainError !== null && !canDeduplicate) {
        canDeduplicate = hasRequestId && (await checkDeduplication(mutation));
        isRetryUnsafe = !canDeduplicate;
      }
      if (isRetryUnsafe) thrown = uncertainError;
      else {
        if (noLeaderError !== null) leaderStatus = await fetchLeaderStatus(mutation, remaining());
        if (leaderStatus === "hasLeader") return await attempt(request, remaining());
      }
    } catch (error) {
      thrown = error;
    }
    if (!(thrown instanceof ClusterduckError) || signal.aborted) throw thrown;
    const isWithoutLeader = isNoLeaderError(thrown);
    if (mayBeApplied(thrown)) uncertainError ??= thrown;
    if (isWithoutLeader) noLeaderError = thrown;
    const lacksMajority = isWithoutLeader && thrown.code === "UNREACHABLE" && leaderStatus !== "electing";
    unavailableCount = isUnsent(thrown) || lacksMajority ? unavailableCount + 1 : 0;
    const isRetryable = mayBeApplied(thrown) || isUnsent(thrown) || isWithoutLeader;
    const areAllUnavailable = uncertainError === null && unavailableCount >= servers;
    const isOutOfTime = (remaining().timeoutMs ?? Infinity) <= ROUND_DELAY_MS;
    if (!isRetryable || isRetryUnsafe || areAllUnavailable || isOutOfTime) {
      if (isRejection(thrown)) throw thrown;
      throw uncertainError === null ? (noLeaderError ?? thrown) : outcomeUnknownError(uncertainError);
    }
    next();
    if (attemptCount % servers === 0) await systemClock.sleep(ROUND_DELAY_MS, signal);
  }
}

/** Whether retries are deduplicated. @throws ClusterduckError STOPPING on failure, so the next server is tried. */
async function checkDeduplication({ deduplicates, options }: RetriedMutation): Promise<boolean> {
  try {
    return await deduplicates({ ...options, timeoutMs: RESPONSE_GRACE_MS });
  } catch (cause) {
    throw new ClusterduckError("STOPPING", messageOf(cause), { cause });
  }
}

/** A server that does not respond counts as having no quorum. The query changes nothing, so that is safe. */
async function fetchLeaderStatus(
  { leaderStatus }: RetriedMutation,
  options: CallOptions,
): Promise<LeaderStatus> {
  try {
    const { timeoutMs = RESPONSE_GRACE_MS } = options;
    return await leaderStatus({ ...options, timeoutMs: Math.min(RESPONSE_GRACE_MS, timeoutMs) });
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return "no-majority";
    throw thrown;
  }
}

/** Whether the connection broke after sending, the call timed out, or the coordinator itself is unsure. */
function mayBeApplied(thrown: ClusterduckError): boolean {
  if (thrown instanceof TransportError) return thrown.isSent;
  return thrown.code === "OUTCOME_UNKNOWN" || thrown.code === "STOPPING" || thrown.code === "TIMED_OUT";
}

/** Whether the coordinators rejected the change itself. The other codes only say that there is no result. */
function isRejection({ code }: ClusterduckError): boolean {
  return !["OUTCOME_UNKNOWN", "STOPPING", "UNREACHABLE", "TIMED_OUT", "NOT_LEADER"].includes(code);
}

function outcomeUnknownError(uncertainError: ClusterduckError): ClusterduckError {
  if (uncertainError.code === "OUTCOME_UNKNOWN") return uncertainError;
  const what =
    uncertainError.code === "TIMED_OUT"
      ? messageOf(uncertainError)
      : `Lost contact with the coordinator during the request (${messageOf(uncertainError)})`;
  return new ClusterduckError("OUTCOME_UNKNOWN", `${what}: the change may or may not have been applied`, {
    cause: uncertainError,
    hint: "Check `duckctl status` and `duckctl events` before you repeat the command; the change may still complete",
  });
}
