import { CST, Lexer } from "yaml";
import { CONFIG_LIMITS } from "../defaults.js";

/** A limit that a text exceeds, and the offset at which it does. */
export type LimitViolation = { readonly offset: number; readonly message: string };

export const TOO_DEEP = `is nested more than ${CONFIG_LIMITS.depth} levels deep`;
const TOO_MANY_TOKENS = `has more than ${CONFIG_LIMITS.tokens} YAML tokens (keys, values, punctuation and line breaks): share settings with anchors, or let agents register the nodes`;
const TOO_MANY_ENTRIES = `has a list or mapping with more than ${CONFIG_LIMITS.entries} entries`;
const TOO_LONG = `has a value or comment with more than ${CONFIG_LIMITS.valueLength} characters: check for a missing closing quote`;

/** An open list or mapping. Block collections are identified by their column, flow collections have none. */
type Level = { readonly column: number | null; readonly isList: boolean; entries: number };

/**
 * Checks the size limits in constant memory. The parser needs about 500 bytes per value, and time quadratic in the
 * depth, so it may only see texts that pass.
 */
export function checkYamlLimits(text: string): LimitViolation | null {
  const levels: Level[] = [];
  let tokens = 0;
  let lineStart = 0;
  /** Column at which the current block key starts; null before the first token of a key. */
  let keyColumn: number | null = null;
  for (const { type, offset, source } of tokensOf(text)) {
    const column = offset - lineStart;
    const isInFlow = levels.at(-1)?.column === null;
    if (type === "newline" || (type === "scalar" && source.endsWith("\n"))) {
      lineStart = offset + source.length;
      keyColumn = null;
    } else if (!isInFlow && (type === "seq-item-ind" || type === "map-value-ind")) {
      countEntry(levels, keyColumn ?? column, type === "seq-item-ind");
      keyColumn = null;
    } else if (!isInFlow && type === "explicit-key-ind") countEntry(levels, column, false);
    else {
      keyColumn ??= column;
      if (type === "flow-seq-start" || type === "flow-map-start")
        levels.push({ column: null, isList: type === "flow-seq-start", entries: 1 });
      else if (isInFlow && type === "comma") (levels.at(-1) as Level).entries += 1;
      else if (isInFlow && (type === "flow-seq-end" || type === "flow-map-end")) levels.pop();
      else if (type === "flow-error-end") while (levels.at(-1)?.column === null) levels.pop();
    }
    if (source.length > CONFIG_LIMITS.valueLength) return { offset, message: TOO_LONG };
    // Each line of a multi-line value costs the parser about as much as a token.
    tokens += source.length > 2 ? 1 + countLineBreaks(source) : 1;
    if (tokens > CONFIG_LIMITS.tokens) return { offset, message: TOO_MANY_TOKENS };
    if (levels.length > CONFIG_LIMITS.depth) return { offset, message: TOO_DEEP };
    if ((levels.at(-1)?.entries ?? 0) > CONFIG_LIMITS.entries) return { offset, message: TOO_MANY_ENTRIES };
  }
  return null;
}

/** Counts an entry of the block collection at `column`. A list may have the same column as its parent mapping. */
function countEntry(levels: Level[], column: number, isList: boolean): void {
  const isClosed = (level: Level): boolean =>
    level.column !== null && (level.column > column || (level.column === column && level.isList && !isList));
  while (levels.length > 0 && isClosed(levels.at(-1) as Level)) levels.pop();
  const level = levels.at(-1);
  if (level?.column === column && level.isList === isList) level.entries += 1;
  else levels.push({ column, isList, entries: 1 });
}

export function countLineBreaks(text: string): number {
  let count = 0;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count += 1;
  return count;
}

type Token = { readonly type: CST.TokenType | null; readonly offset: number; readonly source: string };

/** The lexer's tokens with their offsets, without the spaces between them. */
export function* tokensOf(text: string): Iterable<Token> {
  let offset = 0;
  let isScalarNext = false;
  for (const lexeme of new Lexer().lex(text)) {
    const type: Token["type"] = isScalarNext ? "scalar" : CST.tokenType(lexeme);
    isScalarNext = !isScalarNext && type === "scalar";
    if (isScalarNext || type === "doc-mode") continue;
    // A marker, which is not part of the text.
    const source = type === "flow-error-end" ? "" : lexeme;
    if (type !== "space") yield { type, offset, source };
    offset += source.length;
  }
}
