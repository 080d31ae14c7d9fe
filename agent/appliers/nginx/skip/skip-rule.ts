/** Decides which servers of one upstream this host uses. Pure; all times are monotonic. */

/** A run of checks with the same result. `suspect` has failed fewer than `fall` times. */
export type LocalResult = {
  readonly kind: "passing" | "suspect" | "failing";
  readonly sinceMs: number;
  readonly lastMs: number;
};

/** Whether the checks got a connection, and whether they passed. */
export type LocalResults = Readonly<Record<"connect" | "check", LocalResult>>;

export type SkipCandidate = {
  readonly isInRotation: boolean;
  readonly isBackup: boolean;
  readonly isUsed: boolean;
  /** Null before the first check. */
  readonly results: LocalResults | null;
  /** How often this host has skipped the server or taken it back recently, including now. */
  readonly skips: number;
};

/** A reload closes connections, so a short stall causes none, and neither does a failure that the coordinators handle. */
const PATIENCE_MS = 1_500;
/** Each reload may leave old workers behind. After this many skips, a server must pass for a while before it returns. */
const FREE_RETURNS = 2;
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
  // Even while a wrong check fails everywhere, it shows which servers this host cannot reach.
  const best = withoutFailing(withoutFailing(servers, "connect", nowMs), "check", nowMs);
  if (best.length === 0) return servers.filter(({ isInRotation }) => isInRotation);
  const steady = best.filter((server) => !isHeld(server, nowMs));
  const size = servers.filter(({ isBackup }) => !isBackup).length;
  const working = steady.filter((each) => !each.isBackup && !hasFailed(each.results?.check, nowMs)).length;
  // Capacity matters more than old workers.
  return working > 0 && size - working <= Math.max(1, size / 3) ? steady : best;
}

/** If all fail, the coordinators' choice stands. */
function withoutFailing<Server extends SkipCandidate>(
  servers: readonly Server[],
  step: keyof LocalResults,
  nowMs: number,
): readonly Server[] {
  const passing = servers.flatMap(({ results }) => (results?.[step].kind === "passing" ? results[step] : []));
  const kept = servers.filter(({ results, isUsed, isBackup, isInRotation }) => {
    const result = results?.[step];
    if (isBackup || result?.kind === "passing") return true;
    if (result?.kind !== "failing") return isUsed;
    return isUsed && isInRotation && !passing.some((peer) => differs(result, peer, nowMs));
  });
  return kept.every(({ results }) => hasFailed(results?.[step], nowMs))
    ? servers.filter(({ isInRotation }) => isInRotation)
    : kept;
}

function hasFailed(result: LocalResult | undefined, nowMs: number): boolean {
  return result?.kind === "failing" && nowMs - result.sinceMs >= PATIENCE_MS;
}

/** Whether one failed while the other passed. Servers that fail or recover together are not checked at the same moment. */
function differs(failing: LocalResult, passing: LocalResult, nowMs: number): boolean {
  const sinceMs = Math.max(failing.sinceMs, passing.sinceMs);
  return Math.min(failing.lastMs, passing.lastMs) >= sinceMs && nowMs - sinceMs >= PATIENCE_MS;
}

function isHeld({ results, isUsed, skips }: SkipCandidate, nowMs: number): boolean {
  if (isUsed || results === null || skips <= FREE_RETURNS) return false;
  return (
    nowMs - results.check.sinceMs < Math.min(HOLD_MAX_MS, HOLD_FIRST_MS * 2 ** (skips - FREE_RETURNS - 1))
  );
}
