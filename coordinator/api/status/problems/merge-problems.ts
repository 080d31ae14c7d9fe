import type { Problem } from "../../context.js";

/**
 * Joins the problems of several sources, errors first. A problem is dropped if an earlier source has the same subject
 * and hint. Messages are not compared, because they contain times.
 */
export function mergeProblems<Item extends Partial<Pick<Problem, "subject" | "hint">> & { severity: string }>(
  ...sources: readonly (readonly Item[])[]
): Item[] {
  const keyOf = ({ subject, hint }: Item): string => `${subject}\n${hint}`;
  const seen = new Set<string>();
  const merged = sources.flatMap((source) => {
    const unseen = source.filter((problem) => !seen.has(keyOf(problem)));
    for (const problem of unseen) seen.add(keyOf(problem));
    return unseen;
  });
  return merged.sort(
    (left, right) => Number(left.severity === "warning") - Number(right.severity === "warning"),
  );
}
