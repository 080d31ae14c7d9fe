import { systemClock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { ClusterduckError } from "../../common/errors.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { isUnsent } from "../../common/grpc/transport-error.js";
import { isTransientError, isNoLeaderError } from "./reconnect.js";
import { startCallDeadline } from "./deadline.js";

const HEDGE_DELAY_MS = 1_000;
/** Time that a distant or busy server gets to connect and respond before it counts as unresponsive. */
export const RESPONSE_GRACE_MS = 2_000;

export type HedgedQuery = {
  readonly servers: number;
  /** @param attempt Index of the attempt; 0 for the server that is tried first. */
  readonly send: (attempt: number, options: CallOptions) => Promise<unknown>;
  readonly options: CallOptions | undefined;
  /** How long to wait for a server before also querying the next one. */
  readonly hedgeDelayMs?: number;
};

type Reply = { readonly attempt: number } & ({ readonly response: unknown } | { readonly thrown: unknown });

/**
 * Sends a hedged read: tries the servers in order and returns the first response. If a server is slow, the next one is
 * queried in parallel, because a hung server must not use up the timeout. The slow call continues, because a server
 * that waits for a leader needs longer to report that there is none. After such a report, the others get only
 * `RESPONSE_GRACE_MS`: they may be hung, or the reporting server may be partitioned from them.
 * @throws ClusterduckError the most informative of the errors.
 */
export async function hedgedQuery(query: HedgedQuery): Promise<unknown> {
  const { servers, send, options = {}, hedgeDelayMs = HEDGE_DELAY_MS } = query;
  const done = new AbortController();
  const { remaining, cancel } = startCallDeadline(options);
  const startAttempt = async (attempt: number): Promise<Reply> => {
    const signal = AbortSignal.any([done.signal, ...(options.signal === undefined ? [] : [options.signal])]);
    try {
      return { attempt, response: await send(attempt, { ...remaining(), signal }) };
    } catch (thrown) {
      return { attempt, thrown };
    }
  };
  const inFlight = new Map<number, { readonly reply: Promise<Reply>; readonly startMs: number }>();
  let bestError: unknown = null;
  let next = 0;
  try {
    for (;;) {
      if (next < servers) inFlight.set(next, { reply: startAttempt(next++), startMs: performance.now() });
      if (inFlight.size === 0) throw bestError;
      const pending = [...inFlight.values()];
      const finalWaitMs = isNoLeaderError(bestError) ? RESPONSE_GRACE_MS : Infinity;
      const waitUntilMs =
        Math.max(...pending.map(({ startMs }) => startMs)) + (next < servers ? hedgeDelayMs : finalWaitMs);
      const reply = await firstReply(
        pending.map((each) => each.reply),
        waitUntilMs - performance.now(),
      );
      if (reply === null && next >= servers) throw bestError;
      if (reply === null) continue;
      inFlight.delete(reply.attempt);
      if ("response" in reply) return reply.response;
      if (!isTransientError(reply.thrown)) throw reply.thrown;
      if (bestError === null || errorRank(reply.thrown) >= errorRank(bestError)) bestError = reply.thrown;
    }
  } finally {
    cancel();
    done.abort();
  }
}

/** The first reply to arrive, or null on timeout. */
function firstReply(replies: readonly Promise<Reply>[], timeoutMs: number): Promise<Reply | null> {
  if (timeoutMs === Infinity) return Promise.race(replies);
  return raceDeadline(systemClock, Math.max(0, timeoutMs), Promise.race(replies), null);
}

/** Ranks errors by how informative they are: a coordinator's response, then a timeout, then a failed connect. */
function errorRank(thrown: unknown): number {
  if (isUnsent(thrown)) return 0;
  return thrown instanceof ClusterduckError && thrown.code === "TIMED_OUT" ? 1 : 2;
}
