/** Pure rules for one check's timing and limits. It is down after `fall` failures, and up after `rise` passes. */
import type { RateLimit } from "../../../common/async/rate-limit.js";
import { isRoleCheck } from "../../../common/config/cluster-types.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { Observation, CheckReason } from "../../../common/model/observation.js";
import { outcomeClass, type Streak } from "./streak.js";
import { differsOnlyInFigures } from "../../../common/model/observation.js";

/** The fast interval is FAST_SHARE of the timeout, clamped to FAST_MIN_MS and FAST_MAX_MS. */
const FAST_MAX_MS = 250;
const FAST_SHARE = 1 / 8;
const FAST_MIN_MS = 10;
/** A slow check is overdue after this multiple of its usual latency, but at most OVERDUE_SHARE_MAX of its timeout. */
const OVERDUE_LATENCY_FACTOR = 3;
const OVERDUE_SHARE_MAX = 1 / 2;
/** The sustained rate limit for rechecks. */
export const RECHECKS_PER_INTERVAL = 2;
/** Allowance beyond `fall`, for concurrent runs and for bursts. */
const EXTRA_RUNS = 2;

/** The interval of rechecks and probes. `stretch` is 1 + the observer's overload level. */
export function fastIntervalMs(config: CheckConfig, stretch: number): number {
  return Math.max(FAST_MIN_MS, Math.min(FAST_MAX_MS, config.timeoutMs * FAST_SHARE)) * stretch;
}

/** Time from the start of a run until it is overdue. `usualMs` is the average latency of passed runs. */
export function overdueAfterMs(config: CheckConfig, stretch: number, usualMs: number): number {
  const slowMs = Math.min(usualMs * OVERDUE_LATENCY_FACTOR, config.timeoutMs * OVERDUE_SHARE_MAX * stretch);
  return Math.max(fastIntervalMs(config, stretch), slowMs);
}

/** After this many runs without a pass, a probe has enough evidence and slows down to spare the service. */
export function failedProbeRunsMax(config: CheckConfig): number {
  return Math.max(config.fall, config.rise) + 2 * EXTRA_RUNS;
}

/** The user's own code runs once at a time: a second copy could interfere with the first, and its pass would hide a hang. */
export function isExclusive({ type }: CheckConfig): boolean {
  return type === "exec" || type === "module";
}

/** Limits the runs in flight, so that connections do not pile up on a hung service. */
export function concurrentRunsMax(config: CheckConfig): number {
  return isExclusive(config) ? 1 : Math.min(8, config.fall + EXTRA_RUNS);
}

/** The rate limit for rechecks. Its burst is enough to confirm one failure. */
export function recheckLimit({ everyMs, fall }: CheckConfig): RateLimit {
  return { perSecond: (RECHECKS_PER_INTERVAL * 1_000) / everyMs, burst: fall + 2 * EXTRA_RUNS };
}

export function isDown(streak: Streak, config: CheckConfig): boolean {
  return streak.outcome === "failing" && streak.count >= config.fall;
}

/** Failing, but fewer than `fall` times, so rechecks continue at the fast interval. */
export function isSuspicious(streak: Streak, config: CheckConfig): boolean {
  return streak.outcome === "failing" && streak.count < config.fall;
}

/** The errors that clients see after a server process exits. */
const EXIT_REASONS: ReadonlySet<CheckReason> = new Set(["refused", "reset", "closed", "unreachable"]);

export function mayBeExit(observation: Observation): boolean {
  return observation.outcome === "failed" && EXIT_REASONS.has(observation.reason);
}

/**
 * The regular interval. It may be shorter while failing. Overload lengthens it only while steadily passing, and never
 * for a check with `roles`: it keeps passing through a demotion, which must stop writes.
 */
export function intervalMs(streak: Streak, config: CheckConfig, stretch: number): number {
  if (streak.outcome === "failing") return config.failingEveryMs ?? config.everyMs;
  return config.everyMs * (streak.count < config.rise || isRoleCheck(config) ? 1 : stretch);
}

/** Whether a report may change a verdict, and therefore must not wait for a batch. */
export function isUrgent(
  before: Observation | null,
  after: Observation,
  streak: Streak,
  config: CheckConfig,
): boolean {
  if (before === null || before.outcome !== after.outcome) return true;
  return outcomeClass(after.outcome) === "failing" && streak.count <= config.fall;
}

/**
 * How long a report may wait because it only repeats a settled pass, or 0. The coordinators expect the next one within two
 * intervals and a timeout.
 */
export function patienceMs(
  before: Observation | null,
  after: Observation,
  streak: Streak,
  config: CheckConfig,
): number {
  if (before?.outcome !== "passed" || after.outcome !== "passed" || streak.count <= config.rise) return 0;
  const isSame = differsOnlyInFigures(before.facts, after.facts) && before.warnings === after.warnings;
  return isSame ? (config.everyMs + config.timeoutMs) / 2 : 0;
}
