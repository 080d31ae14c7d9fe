/** Decides which servers of one upstream this host skips or takes back. Pure; all times are monotonic. */

/** A run of checks with the same result. `suspect` has failed fewer than `fall` times. */
export type LocalResult = {
  readonly kind: "passing" | "suspect" | "failing";
  readonly sinceMs: number;
  readonly lastMs: number;
};

export type SkipCandidate = {
  readonly key: string;
  readonly isBackup: boolean;
  /** Null before the first check. */
  readonly result: LocalResult | null;
  readonly isSkipped: boolean;
  /** How often the server was skipped recently, including now. */
  readonly skips: number;
};

/** A reload closes connections, so a short stall causes none, and neither does a failure that the coordinators handle. */
const PATIENCE_MS = 1_500;
/** Each reload may leave old workers behind. After this many skips, a server must pass for a while before it returns. */
const FREE_RETURNS = 2;
const HOLD_FIRST_MS = 10_000;
const HOLD_MAX_MS = 120_000;

/** @param servers Those in rotation. At least one of them is not in the result. */
export function chooseSkipped(servers: readonly SkipCandidate[], nowMs: number): ReadonlySet<string> {
  const passing = servers.flatMap(({ result }) => (result?.kind === "passing" ? [result] : []));
  const isOut = ({ result, isSkipped, isBackup }: SkipCandidate): boolean => {
    if (isBackup || result?.kind === "passing") return false;
    return isSkipped || (result?.kind === "failing" && passing.some((peer) => differs(result, peer, nowMs)));
  };
  const hasFailed = ({ result }: SkipCandidate): boolean =>
    result?.kind === "failing" && nowMs - result.sinceMs >= PATIENCE_MS;
  const usable = servers.filter((server) => !isOut(server) && !hasFailed(server));
  if (usable.length === 0) return new Set();
  const regular = usable.filter(({ isBackup }) => !isBackup);
  const held = regular.filter((server) => isHeld(server, nowMs));
  // Capacity matters more than old workers.
  const canSpareHeld =
    2 * (regular.length - held.length) >= servers.filter(({ isBackup }) => !isBackup).length;
  return new Set([...servers.filter(isOut), ...(canSpareHeld ? held : [])].map(({ key }) => key));
}

/** Whether one failed while the other passed. Servers that fail or recover together are not checked at the same moment. */
function differs(failing: LocalResult, passing: LocalResult, nowMs: number): boolean {
  const sinceMs = Math.max(failing.sinceMs, passing.sinceMs);
  return Math.min(failing.lastMs, passing.lastMs) >= sinceMs && nowMs - sinceMs >= PATIENCE_MS;
}

function isHeld({ result, isSkipped, skips }: SkipCandidate, nowMs: number): boolean {
  return isSkipped && result !== null && nowMs - result.sinceMs < holdMs(skips);
}

/** Whether to use a server that the coordinators have taken out, and have not returned in time. Capacity matters more than reloads. */
export function shouldTakeBack(
  { result, skips }: Pick<SkipCandidate, "result" | "skips">,
  { isTakenBack, areMostOut }: { readonly isTakenBack: boolean; readonly areMostOut: boolean },
): boolean {
  if (isTakenBack) return result?.kind !== "failing";
  return (
    result?.kind === "passing" &&
    result.lastMs - result.sinceMs >= (areMostOut ? 0 : Math.max(PATIENCE_MS, holdMs(skips)))
  );
}

function holdMs(skips: number): number {
  return skips <= FREE_RETURNS ? 0 : Math.min(HOLD_MAX_MS, HOLD_FIRST_MS * 2 ** (skips - FREE_RETURNS - 1));
}
