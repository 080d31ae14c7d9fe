import { ulid } from "ulid";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { isUnsent } from "../../common/grpc/unsent.js";
import { SILENT_AFTER_MS } from "./query.js";
import { pause, saysNoLeader } from "./reconnect.js";
import { timeLeft } from "./deadline.js";

/** Between two rounds of the servers: an election takes a second or two. Milliseconds. */
const PAUSE_MS = 200;

/** How a server finds its tier: somebody leads, a majority is there to elect somebody, or none is. */
export type Outlook = "led" | "electing" | "no-majority";

export type Change = {
  /** Asks the server whose turn it is. */
  readonly attempt: (
    request: { readonly requestId?: string },
    options: CallOptions | undefined,
  ) => Promise<unknown>;
  /** Whether the call has a place for the id by which a coordinator recognises it. */
  readonly hasRequestId: boolean;
  readonly servers: number;
  /** It is the next server's turn. */
  readonly next: () => void;
  /** Whether the tier of the server whose turn it is recognises a change that it has made already. */
  readonly knowsRequests: (options: CallOptions) => Promise<boolean>;
  /** Of the server whose turn it is; asked once another one knew no leader. */
  readonly outlook: (options: CallOptions) => Promise<Outlook>;
  readonly options: CallOptions | undefined;
};

/**
 * Makes a change, again and again until its outcome is known, within the call's time. All attempts have one id, by
 * which the tier makes it once and answers it every time; where it would not, a lost answer is an error at once.
 * A server without a leader has changed nothing: the next one is asked, unless it knows none either, for waiting
 * there would use up the time and leave the outcome open. None speaks for the others: it may be cut off from them.
 * @throws ClusterduckError OUTCOME_UNKNOWN; UNREACHABLE when no server is there, or none has a leader; and what the
 *   servers answer.
 */
export function repeatChange(change: Change): Promise<unknown> {
  const { left, cancel } = timeLeft(change.options ?? {});
  return repeat(change, left).finally(cancel);
}

async function repeat(change: Change, left: () => CallOptions): Promise<unknown> {
  const { attempt, hasRequestId, servers, next, options = {} } = change;
  const { signal = new AbortController().signal } = options;
  const request = hasRequestId ? { requestId: ulid() } : {};
  /** The first attempt that may have changed something. */
  let lost: ClusterduckError | null = null;
  /** The newest answer that nobody leads there. */
  let leaderless: ClusterduckError | null = null;
  let isKnown = false;
  /** Servers in a row that were not there, or lack a majority. */
  let absent = 0;
  for (let tried = 1; ; tried++) {
    let thrown: unknown = leaderless;
    /** It may have happened, and may not be done again. */
    let isFinal = false;
    let outlook: Outlook = "led";
    try {
      if (lost !== null && !isKnown) {
        isKnown = hasRequestId && (await isRecognised(change));
        isFinal = !isKnown;
      }
      if (isFinal) thrown = lost;
      else {
        if (leaderless !== null) outlook = await outlookOf(change, left());
        if (outlook === "led") return await attempt(request, left());
      }
    } catch (error) {
      thrown = error;
    }
    if (!(thrown instanceof ClusterduckError) || signal.aborted) throw thrown;
    const isWithoutLeader = saysNoLeader(thrown);
    if (mayBeDone(thrown)) lost ??= thrown;
    if (isWithoutLeader) leaderless = thrown;
    const lacksMajority = isWithoutLeader && thrown.code === "UNREACHABLE" && outlook !== "electing";
    absent = isUnsent(thrown) || lacksMajority ? absent + 1 : 0;
    const isPassing = mayBeDone(thrown) || isUnsent(thrown) || isWithoutLeader;
    const isNobodyThere = lost === null && absent >= servers;
    const isOver = (left().timeoutMs ?? Infinity) <= PAUSE_MS;
    if (!isPassing || isFinal || isNobodyThere || isOver) {
      if (isRejection(thrown)) throw thrown;
      throw lost === null ? (leaderless ?? thrown) : unknown(lost);
    }
    next();
    if (tried % servers === 0) await pause(PAUSE_MS, signal);
  }
}

/** @throws ClusterduckError STOPPING when it does not say so: the next one may. */
async function isRecognised({ knowsRequests, options }: Change): Promise<boolean> {
  try {
    return await knowsRequests({ ...options, timeoutMs: SILENT_AFTER_MS });
  } catch (cause) {
    throw new ClusterduckError("STOPPING", messageOf(cause), { cause });
  }
}

/** What cannot be asked counts as without a majority: nothing has been changed there. */
async function outlookOf({ outlook }: Change, options: CallOptions): Promise<Outlook> {
  try {
    const { timeoutMs = SILENT_AFTER_MS } = options;
    return await outlook({ ...options, timeoutMs: Math.min(SILENT_AFTER_MS, timeoutMs) });
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return "no-majority";
    throw thrown;
  }
}

/** The connection broke, there was no answer in time, or the coordinator said itself that it does not know. */
function mayBeDone(thrown: ClusterduckError): boolean {
  if (thrown instanceof TransportError) return thrown.isSent;
  return thrown.code === "OUTCOME_UNKNOWN" || thrown.code === "STOPPING" || thrown.code === "TIMED_OUT";
}

/** Whether the coordinators rejected the change itself. The other codes only say that there is no result. */
function isRejection({ code }: ClusterduckError): boolean {
  return !["OUTCOME_UNKNOWN", "STOPPING", "UNREACHABLE", "TIMED_OUT", "NOT_LEADER"].includes(code);
}

function unknown(lost: ClusterduckError): ClusterduckError {
  if (lost.code === "OUTCOME_UNKNOWN") return lost;
  const what =
    lost.code === "TIMED_OUT"
      ? messageOf(lost)
      : `Lost contact with the coordinator during the request (${messageOf(lost)})`;
  return new ClusterduckError("OUTCOME_UNKNOWN", `${what}: the change may or may not have been applied`, {
    cause: lost,
    hint: "Check `duckctl status` and `duckctl events` before you repeat the command; the change may still complete",
  });
}
