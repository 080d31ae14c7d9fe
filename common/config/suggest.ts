/** Bounds the time for a file with many mistakes and many names. */
const CANDIDATES_MAX = 1_000;

/**
 * The candidate that a person most likely meant, or null when none is near: at most a third of the letters
 * wrong, or its end left out. Case and the difference between `-`, `_` and none do not count.
 */
export function nearest(word: string, candidates: readonly string[]): string | null {
  if (word.length > 60 || candidates.length > CANDIDATES_MAX) return null;
  const wanted = plain(word);
  let best: string | null = null;
  let bestDistance = Math.max(1, Math.floor(Math.max(wanted.length, 3) / 3)) + 1;
  for (const candidate of candidates) {
    const isBeginning = wanted.length >= 4 && plain(candidate).startsWith(wanted);
    const distance = isBeginning ? 1 : editDistance(wanted, plain(candidate));
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** As `nearest`, but stricter, for places where any word is valid: at most one letter may be wrong. */
export function slipOf(word: string, candidates: readonly string[]): string | null {
  const wanted = plain(word);
  const isWithin = (distance: number) => (candidate: string) =>
    Math.abs(plain(candidate).length - wanted.length) <= distance &&
    editDistance(wanted, plain(candidate)) <= distance;
  return candidates.find(isWithin(0)) ?? candidates.find(isWithin(1)) ?? null;
}

function plain(word: string): string {
  return word.toLowerCase().replaceAll(/[-_ ]/g, "");
}

/** Insertions, deletions, replacements and swaps of neighbours. Source: optimal string alignment distance. */
function editDistance(left: string, right: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: right.length + 1 }, (_, column) => column);
  for (let row = 1; row <= left.length; row += 1) {
    const current = [row];
    for (let column = 1; column <= right.length; column += 1) {
      const isSame = left[row - 1] === right[column - 1];
      const isSwap =
        row > 1 && column > 1 && left[row - 1] === right[column - 2] && left[row - 2] === right[column - 1];
      current[column] = Math.min(
        (previous[column] ?? 0) + 1,
        (current[column - 1] ?? 0) + 1,
        (previous[column - 1] ?? 0) + (isSame ? 0 : 1),
        isSwap ? (beforePrevious[column - 2] ?? 0) + 1 : Infinity,
      );
    }
    [beforePrevious, previous] = [previous, current];
  }
  return previous[right.length] ?? 0;
}
