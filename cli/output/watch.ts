import { messageOf } from "../../common/errors.js";
import { isTransientError, waitBeforeReconnect } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";

/** Redraw at least this often, so that the displayed ages stay current. */
const REFRESH_MS = 2_000;

/**
 * Calls `show` now, after every event and every two seconds, until Ctrl-C.
 * @param show Returns the log index of what it has shown.
 */
export async function watchAndShow(session: CliSession, show: () => Promise<bigint>): Promise<void> {
  const { io, call } = session;
  // The first call must succeed. Later transient errors, such as a coordinator restart, are retried.
  let index = await show();
  let hasWarned = false;
  while (!call.signal.aborted) {
    try {
      await nextEvent(session, index);
      index = await show();
      hasWarned = false;
    } catch (thrown) {
      if (call.signal.aborted) return;
      if (!isTransientError(thrown)) throw thrown;
      if (!hasWarned) io.err(`warning: ${messageOf(thrown)}; retrying\n`);
      hasWarned = true;
      await waitBeforeReconnect(call.signal);
    }
  }
}

/** Resolves at the first event after `sinceIndex`, or after `REFRESH_MS`. */
async function nextEvent(session: CliSession, sinceIndex: bigint): Promise<void> {
  const refresh = new AbortController();
  const signal = AbortSignal.any([session.call.signal, refresh.signal]);
  const timer = setTimeout(() => refresh.abort(), REFRESH_MS);
  try {
    for await (const _event of session.control.watchEvents({ sinceIndex, follow: true }, { signal })) break;
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  } finally {
    clearTimeout(timer);
    refresh.abort();
  }
}
