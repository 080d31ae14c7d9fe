import { stripVTControlCharacters } from "node:util";
import { sanitize, oneLine } from "./sanitize.js";

const GAP = "  ";
/** The last column is never truncated below this width, in terminal columns. */
const LAST_COLUMN_MIN = 20;
/** Characters that take two terminal columns: most East Asian scripts, and emoji. */
const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Emoji_Presentation}/u;

/**
 * Formats a table without borders, with two spaces between columns, so that it is easy to process with awk.
 * @param maxWidth Terminal width. The last column is truncated to fit. Null disables truncation.
 */
export function formatTable(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
  maxWidth: number | null = null,
): string {
  const cells = [headers, ...rows.map((row) => row.map(cellText))].map((row) => row.map(measure));
  const widths = headers.map((_header, at) =>
    cells.reduce((widest, row) => Math.max(widest, row[at]?.width ?? 0), 0),
  );
  const before = widths.slice(0, -1).reduce((sum, width) => sum + width + GAP.length, 0);
  const limit = maxWidth === null ? Infinity : Math.max(LAST_COLUMN_MIN, maxWidth - before);
  return cells.map((row) => formatRow(row, widths, limit)).join("");
}

type Cell = { readonly text: string; readonly width: number };

function formatRow(row: readonly Cell[], widths: readonly number[], limit: number): string {
  const parts = row.map((cell, at) =>
    at === widths.length - 1
      ? truncateCell(cell, limit)
      : cell.text + " ".repeat(Math.max(0, (widths[at] ?? 0) - cell.width)),
  );
  return `${parts.join(GAP).trimEnd()}\n`;
}

/** Sanitizes before measuring: newlines and tabs would break the layout, and escaping changes the width. */
function cellText(text: string): string {
  return sanitize(oneLine(text), { hasColours: true }).replaceAll("\t", " ");
}

function measure(text: string): Cell {
  return { text, width: displayWidth(text) };
}

/** The width of a text in terminal columns. Colour codes have no width. */
export function displayWidth(text: string): number {
  if (/^[\u0020-\u007e]*$/.test(text)) return text.length;
  let width = 0;
  for (const character of stripVTControlCharacters(text)) {
    if (/\p{Mark}|\u200d/u.test(character)) continue;
    width += WIDE.test(character) ? 2 : 1;
  }
  return width;
}

function truncateCell(cell: Cell, limit: number): string {
  if (cell.width <= limit) return cell.text;
  let prefix = "";
  let width = 0;
  for (const character of stripVTControlCharacters(cell.text)) {
    width += displayWidth(character);
    if (width > limit - 1) break;
    prefix += character;
  }
  return `${prefix}…`;
}
