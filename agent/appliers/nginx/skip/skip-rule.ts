/** Decides which servers of one upstream this host uses. Pure; all times are monotonic. */
import {
  isConnectFailure,
  isErrorResponse,
  isSilence,
  type Observation,
} from "../../../../common/model/observation.js";

/** A run of checks with the same result. `suspect` has not passed, but proves nothing yet. */
type LocalResult = {
  readonly kind: "passing" | "suspect" | "failing";
  readonly sinceMs: number;
  readonly lastMs: number;
};

export type LocalResults = {
  readonly check: LocalResult;
  /** Passes with any response, and fails if a connection attempt gets no reply. nginx retries a refused one immediately. */
  readonly reach: LocalResult;
};

/** @param hasFallen The check has failed `fall` times in a row. */
export function withObservation(
  before: LocalResults | null,
  observation: Observation,
  hasFallen: boolean,
  atMs: number,
): LocalResults {
  const extend = (run: LocalResult | undefined, passes: boolean, fails: boolean): LocalResult => ({
    kind: passes ? "passing" : fails ? "failing" : "suspect",
    sinceMs: run !== undefined && (run.kind === "passing") === passes ? run.sinceMs : atMs,
    lastMs: atMs,
  });
  const hasPassed = observation.outcome !== "failed";
  const isUnanswered = isSilence(observation) && isConnectFailure(observation);
  return {
    check: extend(before?.check, hasPassed, hasFallen),
    reach: extend(before?.reach, hasPassed || isErrorResponse(observation), hasFallen && isUnanswered),
  };
}

export type SkipCandidate = {
  readonly isInRotation: boolean;
  readonly isBackup: boolean;
  readonly isUsed: boolean;
  /** Null before the first check. */
  readonly results: LocalResults | null;
  /** How often this host has skipped the server recently, including now. */
  readonly skips: number;
};

/** A reload closes connections, so a short stall causes none, and neither does a failure that the coordinators handle. */
const PATIENCE_MS = 1_500;
/** Each reload may leave old workers behind. After this many skips, a server must pass for a while before it returns. */
const FREE_RETURNS = { spare: 2, needed: 10 } as const;
const HOLD_FIRST_MS = 10_000;
const HOLD_MAX_MS = 120_000;

/**
 * @param servers Those that are in rotation or may return.
 * @returns At least one, unless the rotation is empty.
 */
export function chooseServers<Server extends SkipCandidate>(
  servers: readonly Server[],
  nowMs: number,
): readonly Server[] {
  const responding = passingOf(
    servers.filter(({ isUsed, isBackup }) => isUsed && !isBackup),
    "reach",
  );
  const passing = passingOf(servers, "check");
  const reachable = servers.filter((server) => !isUnreachable(server, responding, nowMs));
  const kept = reachable.filter((server) => !isOut(server, passing, nowMs));
  const working = kept.filter(({ results }) => !hasFailed(results?.check, nowMs));
  const best = working.length > 0 ? kept : reachable.filter(({ isInRotation }) => isInRotation);
  if (best.length === 0) return servers.filter(({ isInRotation }) => isInRotation);

  const size = servers.filter(({ isBackup }) => !isBackup).length;
  const free = freeReturnsOf(working.length > 0 ? working : best, size, nowMs);
  return best.filter((server) => !isHeld(server, free, nowMs));
}

/** How often a flapping server may return without a hold. The less capacity the holds leave, the more often. */
function freeReturnsOf(usable: readonly SkipCandidate[], size: number, nowMs: number): number {
  const capacity = (free: number): number =>
    usable.filter((each) => !each.isBackup && !isHeld(each, free, nowMs)).length;
  const hasEnough = size - capacity(FREE_RETURNS.spare) <= Math.max(1, size / 3);
  const free = FREE_RETURNS[hasEnough ? "spare" : "needed"];
  return capacity(free) > 0 ? free : Infinity;
}

function passingOf(servers: readonly SkipCandidate[], name: keyof LocalResults): readonly LocalResult[] {
  return servers.flatMap(({ results }) => (results?.[name].kind === "passing" ? results[name] : []));
}

/** Even a wrong check, which fails everywhere, shows this. */
function isUnreachable(
  { results, isUsed, isBackup }: SkipCandidate,
  peers: readonly LocalResult[],
  nowMs: number,
): boolean {
  if (isBackup || results?.reach.kind !== "failing") return false;
  return peers.some((peer) => !isUsed || differs(results.reach, peer, nowMs));
}

function isOut(
  { results, isUsed, isBackup, isInRotation }: SkipCandidate,
  peers: readonly LocalResult[],
  nowMs: number,
): boolean {
  if (isBackup || results?.check.kind === "passing") return false;
  if (!isUsed || results?.check.kind !== "failing") return !isUsed;
  return !isInRotation || peers.some((peer) => differs(results.check, peer, nowMs));
}

function hasFailed(result: LocalResult | undefined, nowMs: number): boolean {
  return result?.kind === "failing" && nowMs - result.sinceMs >= PATIENCE_MS;
}

/** Whether one failed while the other passed. Servers that fail or recover together are not checked at the same moment. */
function differs(failing: LocalResult, passing: LocalResult, nowMs: number): boolean {
  const sinceMs = Math.max(failing.sinceMs, passing.sinceMs);
  return Math.min(failing.lastMs, passing.lastMs) >= sinceMs && nowMs - sinceMs >= PATIENCE_MS;
}

function isHeld({ results, isUsed, skips }: SkipCandidate, freeReturns: number, nowMs: number): boolean {
  if (isUsed || results === null || skips <= freeReturns) return false;
  const { sinceMs } = results.check.kind === "passing" ? results.check : results.reach;
  return nowMs - sinceMs < Math.min(HOLD_MAX_MS, HOLD_FIRST_MS * 2 ** (skips - freeReturns - 1));
}
