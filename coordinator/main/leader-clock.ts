import { uptime } from "node:os";
import type { Clock } from "../../common/async/clock.js";

const SUSPEND_CHECK_INTERVAL_MS = 1_000;
/** A smaller difference between uptime and monotonic time is ordinary drift. */
const SUSPEND_MIN_MS = 1_000;

/**
 * A clock that reads the wall time once and then advances monotonically, so setting the host's clock ends no
 * maintenance early and removes no node. Unlike the monotonic clock, it counts time during which the host was
 * suspended. If the wall time was wrong at the start, it stays wrong until a restart.
 * @param uptimeMs Time since boot, including suspensions.
 */
export function steadyClock(clock: Clock, uptimeMs: () => number = () => uptime() * 1_000): Clock {
  const startMs = clock.wallMs();
  const start = { monotonicMs: clock.monotonicMs(), uptimeMs: uptimeMs() };
  let checkedAtMs = start.monotonicMs;
  let suspendedMs = 0;
  return withWallTime(clock, () => {
    const nowMs = clock.monotonicMs();
    const awakeMs = nowMs - start.monotonicMs;
    if (nowMs - checkedAtMs >= SUSPEND_CHECK_INTERVAL_MS) {
      checkedAtMs = nowMs;
      const differenceMs = uptimeMs() - start.uptimeMs - awakeMs;
      if (differenceMs >= suspendedMs + SUSPEND_MIN_MS) suspendedMs = differenceMs;
    }
    // Rounded, because the value becomes a log timestamp.
    return Math.round(startMs + awakeMs + suspendedMs);
  });
}

/**
 * A clock consistent with the log's timestamps. If a previous leader's clock was ahead, timestamps pause until the host
 * catches up, but this clock keeps running. So a 10-minute delay is neither stretched nor skipped.
 * @param stampMs The newest committed timestamp, in Unix milliseconds.
 */
export function leaderClock(clock: Clock, stampMs: () => number): Clock {
  const stampedMs = leaderTime(clock, stampMs);
  // If the host's clock is ahead, the next timestamp will be its time.
  // Whole milliseconds, because a protobuf timestamp cannot encode a fraction of a nanosecond.
  return withWallTime(clock, () => Math.max(clock.wallMs(), Math.floor(stampedMs())));
}

/** Starts at the wall time, advances monotonically, and jumps forward to any committed timestamp ahead of it. */
export function leaderTime(
  clock: Pick<Clock, "wallMs" | "monotonicMs">,
  stampMs: () => number,
): () => number {
  let anchorMs = clock.wallMs();
  let anchoredAtMs = clock.monotonicMs();
  return () => {
    const atMs = clock.monotonicMs();
    const nowMs = anchorMs + (atMs - anchoredAtMs);
    const newestMs = stampMs();
    if (newestMs <= nowMs) return nowMs;
    anchorMs = newestMs;
    anchoredAtMs = atMs;
    return newestMs;
  };
}

export function withWallTime(clock: Clock, wallMs: () => number): Clock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs,
    sleep: (durationMs, signal) => clock.sleep(durationMs, signal),
    after: (durationMs, callback) => clock.after(durationMs, callback),
    deadline: (durationMs, onExpired) => clock.deadline(durationMs, onExpired),
  };
}
