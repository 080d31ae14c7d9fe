import { backoffMs } from "../../../common/async/backoff.js";
import type { Clock } from "../../../common/async/clock.js";
import { repeatWithPause } from "../../../common/async/repeat.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { MISSING_AFTER_MS } from "./tier-health.js";
import type { TierWatch } from "./tier-watch.js";

const POLL_MS = 1_000;
/** The successor may have the same fault without knowing it yet, and hand the leadership back. */
const BACKOFF = { firstMs: 10_000, maxMs: 3_600_000 };

type UnfitLeaderOptions = {
  readonly log: Pick<ReplicatedLog, "leadership" | "transferLeadership">;
  readonly watch: Pick<TierWatch, "members" | "leadershipMs">;
  /** Why this coordinator cannot do a leader's work. Null if it can. */
  readonly fault: () => string | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Transfers the leadership from a leader with a fault to a voter that reports none. Returns a function that stops. */
export function handOverWhenUnfit({ log, watch, fault, clock, logger }: UnfitLeaderOptions): () => void {
  let attempts = 0;
  let attemptedAtMs = -Infinity;
  return repeatWithPause(clock, POLL_MS, async () => {
    const why = log.leadership().isLeader ? fault() : null;
    // A new leader does not have the reports of the others yet.
    if (why === null || watch.leadershipMs() < MISSING_AFTER_MS) return;
    const pauseMs = clock.monotonicMs() - attemptedAtMs;
    if (pauseMs < backoffMs(BACKOFF, attempts)) return;
    const fit = watch
      .members()
      .filter(({ isSelf, role, state }) => !isSelf && role === "voter" && state === "answers")
      .filter(({ trouble, warning, problem }) => (trouble ?? warning ?? problem) === undefined);
    const to = fit[attempts % fit.length]?.id;
    if (to === undefined) return;
    attempts = pauseMs > 2 * BACKOFF.maxMs ? 1 : attempts + 1;
    attemptedAtMs = clock.monotonicMs();
    try {
      await log.transferLeadership(to);
      logger.warn("tier.handed_over", { leader: to, why });
    } catch (thrown) {
      logger.warn("tier.not_handed_over", { to, why, message: messageOf(thrown) });
    }
  });
}
