/** The one order of datasets. Proof, which is a position in the replication stream, outranks guesses. */

/**
 * What is known about how recent a dataset is, best first.
 * - `current`: it lacks at most the writes that were in flight, as its position shows, or it is the primary's whole AOF.
 * - `close`: it may lack the last seconds. A power loss takes those from an AOF, which has no position.
 * - `recent`: its position is within `max_lag`.
 */
const STANDINGS = ["current", "close", "recent", "unknown"] as const;

export type Dataset = {
  /** The offset up to which it holds the primary's writes. Null if that is unknown. */
  readonly position: number | null;
  /** Also counts writes that no primary of the cluster has. */
  readonly offset: number;
  readonly standing: (typeof STANDINGS)[number];
  readonly keys: number;
};

/** Positive if `left` holds newer data, and zero if nothing tells them apart. */
export function compareData(left: Dataset, right: Dataset): number {
  if (left.position !== null && right.position !== null)
    return left.position - right.position || left.offset - right.offset;
  return (
    STANDINGS.indexOf(right.standing) - STANDINGS.indexOf(left.standing) ||
    left.keys - right.keys ||
    Number(left.position !== null) - Number(right.position !== null)
  );
}

/** The datasets than which none is newer. No guess is among them if a dataset with a position outranks it. */
export function newestOf<Item extends Dataset>(all: readonly Item[]): readonly Item[] {
  const proven = all.filter(({ position }) => position !== null);
  const guesses = all.filter(
    (guess) => !proven.some((each) => each === guess || compareData(each, guess) > 0),
  );
  const finalists = guesses.length > 0 ? guesses : proven;
  return finalists.filter((each) => finalists.every((other) => compareData(each, other) >= 0));
}
