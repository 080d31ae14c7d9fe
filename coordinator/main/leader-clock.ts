import { uptime } from "node:os";
import type { Clock } from "../../common/async/clock.js";

/** Between two looks at whether the host has slept. Milliseconds of its being awake. */
const LOOK_EVERY_MS = 1_000;
/** Less than this is how the two clocks differ anyway. Milliseconds. */
const SLEEP_MIN_MS = 1_000;

/**
 * A clock whose wall time is read once, at the start, and then goes on by itself: setting the host's clock, by a
 * mistake or to mend one, ends no maintenance early and removes no node. It counts the time that the host slept,
 * which the monotonic clock does not. A clock that was wrong at the start stays wrong until the next one.
 * @param uptimeMs time since the host was switched on, asleep or not.
 */
export function steadyClock(clock: Clock, uptimeMs: () => number = () => uptime() * 1_000): Clock {
  const startMs = clock.wallMs();
  const start = { monotonicMs: clock.monotonicMs(), uptimeMs: uptimeMs() };
  let lookedAtMs = start.monotonicMs;
  let sleptMs = 0;
  return withWallTime(clock, () => {
    const nowMs = clock.monotonicMs();
    const awakeMs = nowMs - start.monotonicMs;
    if (nowMs - lookedAtMs >= LOOK_EVERY_MS) {
      lookedAtMs = nowMs;
      const differenceMs = uptimeMs() - start.uptimeMs - awakeMs;
      if (differenceMs >= sleptMs + SLEEP_MIN_MS) sleptMs = differenceMs;
    }
    // Whole milliseconds, as those of any wall clock: they become stamps.
    return Math.round(startMs + awakeMs + sleptMs);
  });
}

/**
 * A clock whose wall time fits the stamps in the log. Should they be ahead of the host's clock, as another leader's
 * clock was, stamps stand still until it has caught up (they never run backwards), while this time goes on: what was
 * promised for "in ten minutes" neither waits an hour nor lies in the past at once.
 * @param stampMs the newest committed stamp, Unix milliseconds.
 */
export function leaderClock(clock: Clock, stampMs: () => number): Clock {
  const stampedMs = leaderTime(clock, stampMs);
  // Where the host's clock is ahead, it is what the next stamp will say.
  return withWallTime(clock, () => Math.max(clock.wallMs(), stampedMs()));
}

/** The wall clock is read at the start only, then monotonic time and stamps move this time: no stamp is ahead of it. */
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

function withWallTime(clock: Clock, wallMs: () => number): Clock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs,
    sleep: (durationMs, signal) => clock.sleep(durationMs, signal),
    after: (durationMs, callback) => clock.after(durationMs, callback),
    deadline: (durationMs, onExpired) => clock.deadline(durationMs, onExpired),
  };
}
