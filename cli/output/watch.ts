import { messageOf } from "../../common/errors.js";
import { isTransientError, waitBeforeReconnect } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";

/** Ages go on even when nothing happens. */
const REFRESH_MS = 2_000;

/**
 * Calls `show` now, after every event and every two seconds, until Ctrl-C.
 * @param show Returns the log index of what it has shown.
 */
export async function watch(session: CliSession, show: () => Promise<bigint>): Promise<void> {
  const { io, call } = session;
  // The first answer must come; after it a coordinator's restart is part of what is watched.
  let index = await show();
  let isAway = false;
  while (!call.signal.aborted) {
    try {
      await nextEvent(session, index);
      index = await show();
      isAway = false;
    } catch (thrown) {
      if (call.signal.aborted) return;
      if (!isTransientError(thrown)) throw thrown;
      if (!isAway) io.err(`warning: ${messageOf(thrown)}; retrying\n`);
      isAway = true;
      await waitBeforeReconnect(call.signal);
    }
  }
}

/** Resolves at the first event after `sinceIndex`, or when ages have to be drawn again. */
async function nextEvent(session: CliSession, sinceIndex: bigint): Promise<void> {
  const turn = new AbortController();
  const signal = AbortSignal.any([session.call.signal, turn.signal]);
  const timer = setTimeout(() => turn.abort(), REFRESH_MS);
  try {
    for await (const _event of session.control.watchEvents({ sinceIndex, follow: true }, { signal })) break;
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  } finally {
    clearTimeout(timer);
    turn.abort();
  }
}
