import { LineCounter, isAlias, isMap, isSeq } from "yaml";
import type { Document, Pair, YAMLError } from "yaml";
import { isExtensionKey } from "../yaml/preprocess.js";
import { CONFIG_LIMITS } from "../defaults.js";
import type { JsonValue, KeyPath } from "../json.js";
import { formatPath, showValue } from "./problem.js";
import type { ConfigProblem, ConfigWarning } from "./problem.js";
import { isInSecretContext, redactMessage, redactValue } from "../secrets/redact.js";
import { secretsIn } from "../secrets/masks.js";
import { describeSyntaxError, findInvisible, QUOTE_SECRET, quotingAdvice } from "./syntax-advice.js";
import { findPair, rangeOf } from "../yaml/nodes.js";
import type { TextRange } from "../yaml/nodes.js";
import { containsSecret, isHiddenValue, isSecretPath, looksSecret } from "../secrets/patterns.js";

export type ProblemDetails = {
  readonly value?: JsonValue | undefined;
  readonly allowed?: readonly string[];
  readonly suggestion?: string | null;
  /** Underline the key rather than its value. */
  readonly isAboutKey?: boolean;
  /** A message without the value, used if a secret is nearby: the entry may be a misspelt or misindented secret. */
  readonly ifMisplacedSecret?: string;
};

export type ReportProblem = (path: KeyPath, message: string, details?: ProblemDetails) => void;

/** Ends validation early, once the limit of reported problems is reached. */
export class TooManyProblems extends Error {}

export const SYNTAX_ERRORS_MAX = 20;
const LINE_LENGTH_MAX = 10_000;
const MESSAGE_LENGTH_MAX = 1_000;

/** The problems and warnings of one YAML text, each with its position, and without secrets. */
export class YamlProblems {
  readonly problems: ConfigProblem[] = [];
  readonly warnings: ConfigWarning[] = [];
  /** Values of the environment variables that hold secrets, judging by their names. */
  readonly secretValues = new Set<string>();
  /** Set once the text has parsed without errors. */
  document: Document | undefined;
  readonly fileName: string;
  readonly #text: string;
  readonly #lines = new LineCounter();
  #secretRanges: readonly TextRange[] | undefined;
  #warningCount = 0;

  constructor(text: string, fileName: string) {
    this.#text = text.trimEnd();
    this.fileName = fileName;
    this.#lines.addNewLine(0);
  }

  /** Adds a problem about the value at `path`, or about its nearest parent that exists. @throws TooManyProblems */
  report(path: KeyPath, message: string, details: ProblemDetails = {}): void {
    const { range, pair } = this.#find(path, details.isAboutKey === true);
    // In `{password: a,b}`, `{password:ab}` and `{PASSWORD=ab}`, the key without a value is a part of the secret.
    const isKeySecret = pair?.value === null && this.#isNearSecret(range[0]);
    if (isKeySecret || containsSecret(String(path.at(-1)))) {
      const advice = `has an invalid entry: write KEY: VALUE with a space after the colon, or ${QUOTE_SECRET}`;
      this.add(range, path.slice(0, -1), advice, { isLineHidden: true });
    } else if (details.ifMisplacedSecret !== undefined && this.#isNearSecret(range[0])) {
      this.add(range, path, details.ifMisplacedSecret, { ...details, isLineHidden: true });
    } else this.add(range, path, message, details);
  }

  /** Drops duplicate warnings for one position, which aliases cause. */
  warn(path: KeyPath, message: string, isAboutKey = false): void {
    if (++this.#warningCount > CONFIG_LIMITS.problems) return;
    const { line, column } = this.#lineAt(this.#find(path, isAboutKey).range[0]);
    if (this.warnings.some((other) => other.line === line && other.column === column)) return;
    this.warnings.push({ line, column, path: formatPath(path), message });
  }

  /** One mistake causes follow-up errors, so only the first few are reported, at most one per line. */
  addSyntaxErrors(errors: readonly YAMLError[]): void {
    const invisible = findInvisible(this.#text);
    const invisibleLine = invisible === null ? Infinity : this.#lineAt(invisible.offset).line;
    const reported = new Set<number>();
    for (const error of errors.slice(0, SYNTAX_ERRORS_MAX)) {
      const { line, text } = this.#lineAt(error.pos[0]);
      if (invisible !== null && Math.abs(line - invisibleLine) <= 1) {
        this.add([invisible.offset, invisible.offset + 1], [], `not valid YAML: ${invisible.message}`);
        return;
      }
      if (reported.has(line)) continue;
      reported.add(line);
      const isSecretLine = this.#isNearSecret(error.pos[0]);
      this.add(error.pos, [], `not valid YAML: ${describeSyntaxError(error, text, isSecretLine)}`);
    }
  }

  addUnusableKey(key: unknown, path: KeyPath): void {
    const range = rangeOf(key);
    this.add(range, path, quotingAdvice(this.#lineAt(range[0]).text) ?? "a key must be plain text");
  }

  addUnknownAlias(alias: { readonly source: string }, path: KeyPath): void {
    const range = rangeOf(alias);
    const isValueSecret =
      isExtensionKey(String(path[0])) || isHiddenValue(path, undefined) || this.#isSecretLine(range[0]);
    const message = isValueSecret
      ? "starts with *, but no such anchor is defined before it: put the value in single quotes if it is text"
      : `anchor &${alias.source} is not defined before this alias`;
    this.add(range, path, message, { isLineHidden: isValueSecret });
  }

  /** Adds a problem at a text range, and hides any secret in it. @throws TooManyProblems */
  add(
    [from, to]: TextRange,
    path: KeyPath,
    message: string,
    details: ProblemDetails & { readonly isLineHidden?: boolean } = {},
  ): void {
    if (this.problems.length >= CONFIG_LIMITS.problems) throw new TooManyProblems();
    const { line, column, start, text } = this.#lineAt(from);
    const { value, suggestion = null } = details;
    const shown = value === undefined ? null : showValue(redactValue(value, path));
    const url = /https?:\/\//.exec(shown ?? "")?.[0] ?? "";
    const isHidden =
      details.isLineHidden === true ||
      isHiddenValue(path, value) ||
      isSecretPath([...path, url, text, suggestion ?? ""]) ||
      this.#isSecretLine(from);
    const invisible = this.document === undefined ? null : findInvisible(text);
    const redacted = redactMessage(message.slice(0, 4 * MESSAGE_LENGTH_MAX), this.secretValues);
    const short =
      redacted.length > MESSAGE_LENGTH_MAX ? `${redacted.slice(0, MESSAGE_LENGTH_MAX)}…` : redacted;
    this.problems.push({
      file: this.fileName,
      line,
      column,
      path: formatPath(path),
      message: invisible === null ? short : `${short}; ${invisible.message}`,
      value: isHidden ? null : shown,
      allowed: details.allowed ?? [],
      suggestion,
      sourceLine: isHidden || text.trim() === "" ? null : text,
      length: Math.max(1, Math.min(to, start + text.length) - from),
    });
  }

  lineOf(node: unknown): number {
    return this.#lineAt(rangeOf(node)[0]).line;
  }

  #isNearSecret(offset: number): boolean {
    const { start, text } = this.#lineAt(offset);
    return isInSecretContext(this.#text, start, start + text.length);
  }

  #isSecretLine(offset: number): boolean {
    const { start, text } = this.#lineAt(offset);
    const end = start + text.length;
    if (this.document === undefined) return isInSecretContext(this.#text, start, end);
    if (text.length >= LINE_LENGTH_MAX || looksSecret(text)) return true;
    this.#secretRanges ??= secretsIn(this.document).map(({ node }) => rangeOf(node));
    return this.#secretRanges.some(([from, to]) => from < end && to > start);
  }

  /** An offset in trailing whitespace is moved back to the last word, not reported on an empty line. */
  #lineAt(offset: number): { line: number; column: number; start: number; text: string } {
    const { lineStarts } = this.#lines;
    // Lines are counted only as far as needed: a refused text can have millions.
    let at = this.#text.indexOf("\n", lineStarts.at(-1));
    for (; at >= 0 && at < offset; at = this.#text.indexOf("\n", at + 1)) this.#lines.addNewLine(at + 1);
    const { line, col } = this.#lines.linePos(Math.min(offset, this.#text.length));
    const start = lineStarts[line - 1] ?? 0;
    const [text = ""] = this.#text.slice(start, start + LINE_LENGTH_MAX).split(/[\r\n]/, 1);
    return { line, column: col, start, text };
  }

  /** The position of the key or the value at `path`, and its pair if it is in a mapping. */
  #find(path: KeyPath, isAboutKey: boolean): { readonly range: TextRange; readonly pair: Pair | undefined } {
    const document = this.document as Document;
    let node: unknown = document.contents;
    let target: unknown = node;
    let pair: Pair | undefined;
    for (const [position, segment] of path.entries()) {
      if (isAlias(node)) node = node.resolve(document);
      const isLast = position === path.length - 1;
      pair = isMap(node) ? findPair(node, String(segment), document) : undefined;
      const next = pair !== undefined ? pair.value : isSeq(node) ? node.items[Number(segment)] : undefined;
      if (next === undefined) break;
      // An empty value has no position, and a block is easier to recognise by its key.
      const isBlock = (isMap(next) || isSeq(next)) && next.flow !== true;
      const [start, end] = rangeOf(next);
      const prefersKey = (isLast && isAboutKey) || isBlock || next === null || end <= start;
      target = pair !== undefined && prefersKey ? pair.key : next;
      node = next;
    }
    return { range: rangeOf(target), pair };
  }
}
