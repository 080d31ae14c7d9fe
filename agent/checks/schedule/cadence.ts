import type { Random } from "../../../common/async/random.js";

/** Maximum jitter in either direction, as a fraction of the interval. */
const JITTER = 0.1;
/** See `groupMsFor`. */
const GROUP_MS = { small: 32, large: 100 };
/** A larger group would delay the responses to its first checks by more than a few milliseconds. */
const GROUP_RUNS_MAX = 50;
/** A new check first runs within this time, however long its interval is. */
const FIRST_RUN_WITHIN_MS = 1_000;

/**
 * The start times of a check's runs: a fixed grid, with jitter around each point. Late starts, jitter and long runs
 * never move the grid, so the schedule does not drift.
 */
export type Cadence = {
  /** The grid point of the next run, in monotonic milliseconds. */
  readonly gridMs: number;
  /** The grid point plus jitter. */
  readonly dueMs: number;
};

/** Rate limit for starting new checks. Each opens a connection, which costs as much as ten runs. */
const STARTS_PER_SECOND = 500;

/** The period over which to spread the first runs of `newCheckCount` new checks. */
export function spreadMs(newCheckCount: number): number {
  return (newCheckCount / STARTS_PER_SECOND) * 1_000;
}

/** Picks a random phase within the interval or `spreadMs`, so that checks do not run in lockstep. */
export function startCadence(intervalMs: number, nowMs: number, random: Random, spreadMs = 0): Cadence {
  const gridMs = nowMs + random() * Math.max(intervalMs, spreadMs);
  return { gridMs, dueMs: gridMs };
}

/** When to run a new check early, so that a long interval does not leave its node unknown. Null if unneeded. */
export function firstRunAtMs(cadence: Cadence, nowMs: number, random: Random, spreadMs = 0): number | null {
  const withinMs = Math.max(FIRST_RUN_WITHIN_MS, spreadMs);
  return cadence.dueMs - nowMs > withinMs ? nowMs + random() * withinMs : null;
}

/**
 * Jitter picks a multiple of this, so that checks start in groups: every wake-up of the process begins with cold CPU
 * caches.
 */
export function groupMsFor(runsPerSecond: number): number {
  return (runsPerSecond * GROUP_MS.large) / 1_000 <= GROUP_RUNS_MAX ? GROUP_MS.large : GROUP_MS.small;
}

/** Advances to the next run. Grid points missed during a stall are skipped. */
export function nextCadence(
  cadence: Cadence,
  intervalMs: number,
  nowMs: number,
  random: Random,
  groupMs = GROUP_MS.small,
): Cadence {
  const behindMs = nowMs - (cadence.gridMs + intervalMs);
  const skipped = behindMs > 0 ? Math.ceil(behindMs / intervalMs - JITTER) : 0;
  const gridMs = cadence.gridMs + intervalMs * (1 + Math.max(0, skipped));
  return { gridMs, dueMs: withJitter(gridMs, JITTER * intervalMs, random, groupMs) };
}

function withJitter(gridMs: number, jitterMs: number, random: Random, wantedGroupMs: number): number {
  const dueMs = gridMs + (random() * 2 - 1) * jitterMs;
  const groupMs = jitterMs < wantedGroupMs ? GROUP_MS.small : wantedGroupMs;
  if (jitterMs < groupMs) return dueMs;
  const groupedMs = Math.round(dueMs / groupMs) * groupMs;
  return Math.abs(groupedMs - gridMs) <= jitterMs
    ? groupedMs
    : groupedMs - Math.sign(groupedMs - gridMs) * groupMs;
}

/** Adapts to a changed interval: restarts the grid if the next run is more than one interval away. */
export function changeInterval(cadence: Cadence, intervalMs: number, nowMs: number, random: Random): Cadence {
  return cadence.dueMs - nowMs <= intervalMs ? cadence : startCadence(intervalMs, nowMs, random);
}

/** Whether the next run is no further away than the interval and its jitter explain. */
export function isWithinInterval({ dueMs }: Cadence, intervalMs: number, nowMs: number): boolean {
  return dueMs - nowMs <= intervalMs * (1 + 2 * JITTER);
}
