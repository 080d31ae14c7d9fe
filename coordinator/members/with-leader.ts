import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { TransportError, isUnsent } from "../../common/grpc/transport-error.js";
import type { Leadership, ReplicatedLog } from "../log/replicated-log.js";
import type { TierCalls, MemberClients } from "./member-clients.js";
import type { TierWatch } from "./health/tier-watch.js";

export type LeaderCallOptions = {
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly clients: Pick<MemberClients, "to">;
  readonly clock: Clock;
  readonly watch: Pick<TierWatch, "noLeader" | "isQuorumLost">;
};

export type LeaderCall<Result> = {
  /** Runs if this coordinator is the leader. */
  readonly local: () => Promise<Result>;
  readonly remote: (leader: TierCalls, signal: AbortSignal) => Promise<Result>;
  /** The call is idempotent, so it may be retried after an unknown outcome. */
  readonly isRepeatable: boolean;
  /** The call changes state, so an attempt with an unknown outcome is reported as such. */
  readonly isChange: boolean;
  /**
   * Called before a result or a final error is returned. `wasLost`: an earlier attempt got no response and may still be
   * in flight. If this function fails, the outcome is unknown.
   */
  readonly conclude?: (outcome: LeaderCallOutcome<Result>, wasLost: boolean) => Promise<void>;
  /** How long to wait for a leader. */
  readonly leaderWaitMs: number;
  readonly signal: AbortSignal;
};

export type LeaderCallOutcome<Result> = { readonly answer: Result } | { readonly thrown: unknown };

/** How long a client's request waits for a leader. An election takes a second or two. */
export const ELECTION_WAIT_MS = 4_000;
const RETRY_MS = 100;
/** After a leadership transfer, the former leader still responds to calls in flight. A stalled one does not. */
const FORMER_LEADER_GRACE_MS = 1_000;

/**
 * Runs a call on the leader, locally or remotely, and retries when leadership moves. NOT_LEADER or a failure to connect
 * means that the call had no effect.
 * @throws ClusterduckError NOT_LEADER or UNREACHABLE without a leader; OUTCOME_UNKNOWN if the leader was lost during a
 * change; or the call's own error.
 */
export async function withLeader<Result>(
  options: LeaderCallOptions,
  call: LeaderCall<Result>,
): Promise<Result> {
  const { log, clock, watch } = options;
  const deadlineMs = clock.monotonicMs() + call.leaderWaitMs;
  /** The error of the last attempt that may have changed something. */
  let uncertain: { readonly thrown: unknown; readonly leaderId: string } | null = null;
  for (;;) {
    const leadership = log.leadership();
    const leaderId = leadership.leaderId ?? "";
    const outcome = await attempt(options, leadership, call);
    if (outcome !== null && ("answer" in outcome || !mayTryAgain(outcome.thrown, call))) {
      try {
        await call.conclude?.(outcome, uncertain !== null);
      } catch (cause) {
        throw toCallerError(new ClusterduckError("UNREACHABLE", messageOf(cause), { cause }), leaderId);
      }
      if ("answer" in outcome) return outcome.answer;
      throw toCallerError(outcome.thrown, leaderId);
    }
    if (outcome !== null && "thrown" in outcome && call.isChange && !hadNoEffect(outcome.thrown))
      uncertain = { thrown: outcome.thrown, leaderId };
    const mustGiveUp = call.signal.aborted || clock.monotonicMs() >= deadlineMs || watch.isQuorumLost();
    if (mustGiveUp)
      throw uncertain === null ? watch.noLeader() : toCallerError(uncertain.thrown, uncertain.leaderId);
    await waitForLeaderChange(options, call.signal);
  }
}

/** Tries the call once on the current leader. Null if there is no leader. */
async function attempt<Result>(
  options: LeaderCallOptions,
  { leaderId, isLeader }: Leadership,
  call: LeaderCall<Result>,
): Promise<LeaderCallOutcome<Result> | null> {
  if (leaderId === null) return null;
  const invoke = (signal: AbortSignal): Promise<Result> =>
    isLeader ? call.local() : call.remote(options.clients.to(leaderId), signal);
  try {
    return { answer: await whileLeader(options, leaderId, call.signal, invoke) };
  } catch (thrown) {
    return { thrown };
  }
}

/**
 * Abandons the call soon after its leader loses leadership, even a local call, which would otherwise wait for a quorum
 * forever. The change may still take effect.
 */
async function whileLeader<Result>(
  { log, clock }: LeaderCallOptions,
  leaderId: string,
  signal: AbortSignal,
  invoke: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const superseded = new AbortController();
  const abandoned = new Promise<never>((_resolve, reject) =>
    superseded.signal.addEventListener("abort", () => reject(superseded.signal.reason as Error)),
  );
  const giveUp = (): void =>
    superseded.abort(
      new ClusterduckError("STOPPING", `Coordinator "${leaderId}" lost leadership before it responded`),
    );
  const noTimer = (): void => undefined;
  let cancel = noTimer;
  const unsubscribe = log.onLeadership((leadership) => {
    if (leadership.leaderId === leaderId) {
      cancel();
      cancel = noTimer;
    } else if (cancel === noTimer) {
      cancel = clock.deadline(FORMER_LEADER_GRACE_MS, giveUp);
    }
  });
  try {
    return await Promise.race([invoke(AbortSignal.any([signal, superseded.signal])), abandoned]);
  } finally {
    unsubscribe();
    cancel();
  }
}

function mayTryAgain(thrown: unknown, { isRepeatable }: { readonly isRepeatable: boolean }): boolean {
  if (!(thrown instanceof ClusterduckError)) return false;
  return (
    hadNoEffect(thrown) || (isRepeatable && (thrown.code === "UNREACHABLE" || thrown.code === "STOPPING"))
  );
}

function hadNoEffect(thrown: unknown): boolean {
  return (thrown instanceof ClusterduckError && thrown.code === "NOT_LEADER") || isUnsent(thrown);
}

function toCallerError(thrown: unknown, leaderId: string): unknown {
  if (!(thrown instanceof ClusterduckError)) return thrown;
  if (thrown.code !== "UNREACHABLE" && thrown.code !== "STOPPING") return thrown;
  // An UNREACHABLE that the leader itself reports is about something that the leader could not reach.
  const isLeaderLost = thrown.code === "STOPPING" || thrown instanceof TransportError;
  const failure = isLeaderLost ? "became unavailable during" : "did not confirm";
  return new ClusterduckError(
    "OUTCOME_UNKNOWN",
    `The leader, coordinator "${leaderId}", ${failure} this change (${thrown.message}). The change may or may not have been applied`,
    { cause: thrown, hint: "Check the current state before you try again" },
  );
}

/** Resolves at the next leader change, or after a short delay in which the leader's address may become known. */
async function waitForLeaderChange(options: LeaderCallOptions, signal: AbortSignal): Promise<void> {
  const changed = new AbortController();
  const unsubscribe = options.log.onLeadership(() => changed.abort());
  try {
    await options.clock.sleep(RETRY_MS, AbortSignal.any([changed.signal, signal]));
  } finally {
    unsubscribe();
  }
}
