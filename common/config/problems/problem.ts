import { ClusterduckError } from "../../errors.js";
import { counted } from "../../text/plural.js";
import { CONFIG_LIMITS } from "../defaults.js";
import type { JsonValue, KeyPath } from "../json.js";

/** One error in a configuration, with its position. */
export type ConfigProblem = {
  readonly file: string;
  /** Starts at 1. */
  readonly line: number;
  /** Starts at 1, in UTF-16 code units. */
  readonly column: number;
  /** `clusters.web.nodes[3].weight`; empty for the file as a whole. */
  readonly path: string;
  /** What is wrong, without the path. */
  readonly message: string;
  /** The value as truncated JSON. Null if there is no value, or if it may be a secret. */
  readonly value: string | null;
  /** The keys or values that would be accepted. May be empty. */
  readonly allowed: readonly string[];
  /** The entry of `allowed` that was most likely meant. */
  readonly suggestion: string | null;
  /** The source line, for the excerpt. Null if it is empty or may contain a secret. */
  readonly sourceLine: string | null;
  /** Characters to underline. */
  readonly length: number;
};

/** A valid setting that is probably a mistake. */
export type ConfigWarning = Pick<ConfigProblem, "line" | "column" | "path" | "message">;

/** An invalid configuration. Lists all problems that were found. */
export class ConfigError extends ClusterduckError {
  readonly problems: readonly ConfigProblem[];

  constructor(fileName: string, problems: readonly ConfigProblem[]) {
    const atLeast = problems.length >= CONFIG_LIMITS.problems ? "at least " : "";
    super(
      "CONFIG_INVALID",
      `Cannot use configuration "${printable(fileName)}": ${atLeast}${counted(problems.length, "problem")}\n\n${formatProblems(problems)}`,
    );
    this.problems = problems;
  }

  /** Returns the same problems, attributed to another file name. */
  withFileName(fileName: string): ConfigError {
    return new ConfigError(
      fileName,
      this.problems.map((problem) => ({ ...problem, file: fileName })),
    );
  }
}

const SHOWN_MAX = 50;

/** Formats problems like a compiler: position, message, underlined source line and suggestions. */
export function formatProblems(problems: readonly ConfigProblem[]): string {
  const shown = problems.slice(0, SHOWN_MAX).map(formatProblem);
  const hidden = problems.length - shown.length;
  return [...shown, ...(hidden > 0 ? [`… and ${hidden} more`] : [])].join("\n\n");
}

function formatProblem(problem: ConfigProblem): string {
  const position = `${printable(problem.file)}:${problem.line}:${problem.column}`;
  const lines = [`${position}: ${problem.path === "" ? "" : `${problem.path}: `}${problem.message}`];
  if (problem.sourceLine !== null) lines.push(...excerpt(problem, problem.sourceLine));
  if (problem.suggestion !== null) lines.push(`  did you mean "${problem.suggestion}"?`);
  if (problem.allowed.length > 0) lines.push(`  allowed: ${problem.allowed.join(", ")}`);
  return lines.map(printable).join("\n");
}

/** One line per warning, in the format of a problem's first line. */
export function formatWarnings(
  { warnings = [] }: { readonly warnings?: readonly ConfigWarning[] },
  fileName: string,
): string[] {
  const shown = warnings
    .slice(0, SHOWN_MAX)
    .map(({ line, column, path, message }) =>
      printable(`${fileName}:${line}:${column}: ${path}: ${message}`),
    );
  return warnings.length > SHOWN_MAX ? [...shown, `only the first ${SHOWN_MAX} warnings are shown`] : shown;
}

const EXCERPT_MAX = 100;

function excerpt(problem: ConfigProblem, source: string): string[] {
  // A long line is shown from shortly before the problem, so that the underline stays on the screen.
  const start = problem.column > EXCERPT_MAX - 20 ? problem.column - 21 : 0;
  const text = printable(source.slice(start, start + EXCERPT_MAX));
  const number = String(problem.line).padStart(4);
  const before = Math.min(problem.column - 1 - start, text.length);
  const marks = Math.max(1, Math.min(problem.length, text.length - before));
  return [
    `${number} | ${text}`.trimEnd(),
    `${" ".repeat(number.length)} | ${" ".repeat(before)}${"^".repeat(marks)}`,
  ];
}

export function formatPath(path: KeyPath): string {
  return path
    .map((segment, position) => {
      if (typeof segment === "number") return `[${segment}]`;
      const text = /^[A-Za-z0-9_-]{1,200}$/.test(segment) ? segment : JSON.stringify(shorten(segment));
      return position === 0 ? text : `.${text}`;
    })
    .join("");
}

/** A value for a message: JSON on one line, at most 80 characters. */
export function showValue(value: JsonValue): string {
  return shorten(JSON.stringify(value));
}

export function shorten(text: string, lengthMax = 80): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text;
}

/** Replaces control characters with spaces, which keeps the columns and prevents terminal escape injection. */
function printable(text: string): string {
  return text.replaceAll(/[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g, " ");
}
