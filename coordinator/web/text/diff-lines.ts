import { collectionIn } from "../../../common/display/config-change.js";
import type { ConfigChangeJson, RenderedConfigJson } from "../live/model.js";

export type DiffLine = {
  readonly kind: "added" | "removed" | "same" | "heading";
  /** One line number per column. Null if that side does not have the line. */
  readonly numbers: readonly (number | null)[];
  readonly text: string;
};

/** The lines of a unified diff, numbered in the older and in the newer text. */
export function hunkLines(hunks: RenderedConfigJson["hunks"]): readonly DiffLine[] {
  return hunks.flatMap(({ oldStart, newStart, lines }, index) => {
    let [older, newer] = [oldStart, newStart];
    const numbered = lines.map((line): DiffLine => {
      const kind = line.startsWith("+") ? "added" : line.startsWith("-") ? "removed" : "same";
      const numbers = [kind === "added" ? null : older++, kind === "removed" ? null : newer++];
      return { kind, numbers, text: line.slice(1) };
    });
    return index === 0 ? numbered : [{ kind: "heading", numbers: [null, null], text: "…" }, ...numbered];
  });
}

/** Each changed setting as its path, followed by its old and new values. */
export function changeLines(changes: readonly ConfigChangeJson[]): readonly DiffLine[] {
  return changes.flatMap(({ kind, path, before, after }) => [
    { kind: "heading", numbers: [], text: path },
    ...(kind === "add" ? [] : valueLines("removed", before)),
    ...(kind === "remove" ? [] : valueLines("added", after)),
  ]);
}

function valueLines(kind: "added" | "removed", value: string): readonly DiffLine[] {
  const collection = collectionIn(value);
  const indented = collection === null ? value : JSON.stringify(collection, null, 2);
  return (indented || "(not set)").split("\n").map((text) => ({ kind, numbers: [], text }));
}
