import type { Observation, CheckOutcome } from "../../../common/model/observation.js";

/** Refusals closer together than this count as one event, such as a full backlog or a restart. */
export const REFUSAL_GAP_MS = 100;

/** Consecutive results of one check. The thresholds `fall` and `rise` are applied later, in the verdict. */
export type Streak = {
  readonly outcome: "passing" | "failing" | "none";
  readonly count: number;
  readonly refusals: number;
  /** Time of the last counted refusal, or -Infinity. */
  readonly refusedAtMs: number;
};
export const NO_STREAK: Streak = { outcome: "none", count: 0, refusals: 0, refusedAtMs: -Infinity };

/** Whether an outcome is passing or failing. Degraded counts as passing, and inconclusive as neither (null). */
export function outcomeClass(outcome: CheckOutcome): "passing" | "failing" | null {
  if (outcome === "inconclusive") return null;
  return outcome === "failed" ? "failing" : "passing";
}

/** Adds an observation to the streak. An inconclusive one changes nothing. */
export function extendStreak(streak: Streak, observation: Observation, nowMs: number): Streak {
  const outcome = outcomeClass(observation.outcome);
  if (outcome === null) return streak;
  const length = streak.outcome === outcome ? streak.count + 1 : 1;
  if (observation.outcome !== "failed" || observation.reason !== "refused") {
    return { outcome, count: length, refusals: 0, refusedAtMs: -Infinity };
  }
  if (nowMs - streak.refusedAtMs < REFUSAL_GAP_MS) {
    return { outcome, count: length, refusals: streak.refusals, refusedAtMs: streak.refusedAtMs };
  }
  return { outcome, count: length, refusals: streak.refusals + 1, refusedAtMs: nowMs };
}
