/** Bounds the time for a file with many mistakes and many names. */
const CANDIDATES_MAX = 1_000;

/**
 * Suggests the closest candidate: one that starts with `word` or differs in at most a third of its letters. Case, `-`,
 * `_` and spaces are ignored. Null if no candidate is close.
 */
export function closestMatch(word: string, candidates: readonly string[]): string | null {
  if (word.length > 60 || candidates.length > CANDIDATES_MAX) return null;
  const folded = fold(word);
  let best: string | null = null;
  let bestDistance = Math.max(1, Math.floor(Math.max(folded.length, 3) / 3)) + 1;
  for (const candidate of candidates) {
    const isPrefix = folded.length >= 4 && fold(candidate).startsWith(folded);
    const distance = isPrefix ? 1 : editDistance(folded, fold(candidate));
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** Like `closestMatch`, but allows only one wrong letter. For places where any word is valid. */
export function typoOf(word: string, candidates: readonly string[]): string | null {
  const folded = fold(word);
  const isWithin = (distance: number) => (candidate: string) =>
    Math.abs(fold(candidate).length - folded.length) <= distance &&
    editDistance(folded, fold(candidate)) <= distance;
  return candidates.find(isWithin(0)) ?? candidates.find(isWithin(1)) ?? null;
}

function fold(word: string): string {
  return word.toLowerCase().replaceAll(/[-_ ]/g, "");
}

/** Optimal string alignment distance: counts insertions, deletions, substitutions and transpositions. */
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
