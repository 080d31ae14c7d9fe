import type { z } from "zod";
import { counted } from "../../text/plural.js";
import type { JsonValue, KeyPath, PathSegment } from "../json.js";
import { closestMatch } from "./suggest.js";
import type { ReportProblem } from "./yaml-problems.js";
import { isHiddenValue } from "../secrets/patterns.js";
import { shorten } from "./problem.js";

/*
 * Converts Zod's issues to configuration problems. Zod omits the allowed keys from an issue, so the error map encodes
 * them in the message, after `MARKER`. A message without it comes from the schema and is kept.
 */

type Issue = z.core.$ZodIssue;

const MARKER = "\u0000";

/** For `safeParse`. Zod would compile a parser per object schema, which takes longer than it saves on one file. */
export const PARSE_OPTIONS = { error: encodeAllowed, jitless: true } as const;

function encodeAllowed(issue: z.core.$ZodRawIssue): string {
  return MARKER + JSON.stringify(allowedBy(issue));
}

function allowedBy(issue: z.core.$ZodRawIssue): string[] {
  const definition = (issue.inst as { _zod?: { def?: Definition } } | undefined)?._zod?.def;
  if (issue.code === "unrecognized_keys") return Object.keys(definition?.shape ?? {});
  if (issue.code !== "invalid_union" || definition?.discriminator === undefined) return [];
  const key = definition.discriminator;
  return (definition.options ?? []).flatMap((option) =>
    [...(option._zod.propValues?.[key] ?? [])].map(String),
  );
}

type Definition = Partial<Pick<z.core.$ZodObjectDef, "shape"> & z.core.$ZodDiscriminatedUnionDef>;

export function reportIssues(issues: readonly Issue[], data: JsonValue, report: ReportProblem): void {
  for (const issue of issues) reportIssue(issue, issue.path as PathSegment[], data, report);
}

function reportIssue(issue: Issue, path: KeyPath, data: JsonValue, report: ReportProblem): void {
  const value = displayValueAt(data, path);
  const custom = customMessageOf(issue);
  const allowed = custom === null ? (JSON.parse(issue.message.slice(1)) as string[]) : [];
  const reportChoice = (choices: readonly string[]): void => {
    if (value === undefined) return report(path, "is missing", { allowed: choices });
    const suggestion = typeof value === "string" ? closestMatch(value, choices) : null;
    report(path, custom ?? `${show(value)} is not an allowed value`, { value, allowed: choices, suggestion });
  };
  switch (issue.code) {
    case "unrecognized_keys":
      for (const key of issue.keys) {
        const message = custom ?? `unknown key ${show(key)}`;
        const unused = allowed.filter((candidate) => !has(value, candidate));
        const details = { allowed, suggestion: closestMatch(key, unused), isAboutKey: true };
        report([...path, key], message, { ...details, ifMisplacedSecret: message });
      }
      return;
    case "invalid_union": {
      if (issue.errors.length === 0) return reportChoice(allowed);
      const branch = closestBranch(issue.errors);
      if (branch === undefined) return report(path, describeUnion(issue, value), { value });
      for (const inner of branch) reportIssue(inner, [...path, ...(inner.path as KeyPath)], data, report);
      return;
    }
    case "invalid_key":
      return report(path, customMessageOf(issue.issues[0]) ?? "is not a valid name", { isAboutKey: true });
    case "invalid_value":
      return reportChoice(issue.values.map(String));
    default: {
      const isStrayItem =
        issue.code === "invalid_type" && issue.expected === "object" && typeof path.at(-1) === "number";
      const details = isStrayItem
        ? { value, ifMisplacedSecret: "expected a mapping: check the indentation" }
        : { value };
      report(path, custom ?? describe(issue, value), details);
    }
  }
}

function customMessageOf(issue: Issue | undefined): string | null {
  return issue === undefined || issue.message.startsWith(MARKER) ? null : issue.message;
}

/** The issues of the union member whose outer type matches and that has the fewest issues. Undefined for a tie. */
function closestBranch(branches: readonly Issue[][]): readonly Issue[] | undefined {
  const matching = branches.filter((branch) => !branch.some(isOuterMismatch));
  const fewest = Math.min(...matching.map((branch) => branch.length));
  const [best, tied] = matching.filter((branch) => branch.length === fewest);
  return tied === undefined ? best : undefined;
}

function describeUnion(issue: Issue, value: JsonValue | undefined): string {
  const custom = customMessageOf(issue);
  const expected = `expected ${[...new Set(expectations({ ...issue, path: [] }))].join(", or ")}`;
  if (value === undefined) return `is missing: ${custom ?? expected}`;
  return custom ?? `${expected}, found ${describeKind(value)}`;
}

/** Whether the value has the wrong type altogether, such as text instead of a list. */
function isOuterMismatch(issue: Issue): boolean {
  if (issue.path.length > 0) return false;
  if (issue.code !== "invalid_union") return issue.code === "invalid_type" || issue.code === "invalid_value";
  return issue.errors.length > 0 && issue.errors.every((branch) => branch.some(isOuterMismatch));
}

function expectations(issue: Issue | undefined): string[] {
  if (issue === undefined) return [];
  if (issue.path.length > 0 || issue.code === "unrecognized_keys") return ["a mapping with different keys"];
  if (issue.code === "invalid_union") return issue.errors.flatMap(([first]) => expectations(first));
  if (issue.code === "invalid_type") return [typeName(issue.expected)];
  if (issue.code === "invalid_value")
    return [issue.values.map((value) => show(value as JsonValue)).join(", ")];
  return [issue.message.startsWith(MARKER) ? "a different format" : `a valid value (${issue.message})`];
}

function describe(issue: Issue, value: JsonValue | undefined): string {
  switch (issue.code) {
    case "invalid_type": {
      if (value === undefined) return `is missing: expected ${typeName(issue.expected)}`;
      const isQuotable = issue.expected === "string" && typeof value !== "object";
      const quotes = isQuotable ? "; write it in quotes if it is text" : "";
      return `expected ${typeName(issue.expected)}, found ${describeKind(value)}${quotes}`;
    }
    case "too_small":
      return `${describeSize(issue.origin, value)} must be at least ${String(issue.minimum)}`;
    case "too_big":
      return `${describeSize(issue.origin, value)} must be at most ${String(issue.maximum)}`;
    case "invalid_format":
      return `${show(value)} has an invalid format`;
    default:
      return `${show(value)} is not allowed here`;
  }
}

function describeSize(origin: string, value: JsonValue | undefined): string {
  if (value === HIDDEN) return origin === "string" ? "its length" : "its value";
  if (origin === "string" && typeof value === "string") return `has ${counted(value.length, "character")},`;
  if (Array.isArray(value)) return `has ${counted(value.length, "entry", "entries")},`;
  return `is ${show(value)},`;
}

function typeName(expected: string): string {
  const names: Readonly<Record<string, string>> = {
    string: "text",
    number: "a number",
    int: "a whole number",
    boolean: "true or false",
    array: "a list",
    object: "a mapping",
    record: "a mapping",
    null: "nothing",
  };
  return names[expected] ?? expected;
}

function describeKind(value: JsonValue): string {
  if (value === null) return "nothing";
  if (value === HIDDEN) return "another type (value hidden)";
  if (Array.isArray(value)) return "a list";
  if (typeof value === "object") return "a mapping";
  return typeof value === "string" ? `the text ${show(value)}` : show(value);
}

function show(value: JsonValue | undefined): string {
  // A list or mapping can have a secret inside.
  if (typeof value === "object" && value !== null) return describeKind(value);
  return shorten(JSON.stringify(value ?? null), 60);
}

function has(value: JsonValue | undefined, key: string): boolean {
  return typeof value === "object" && value !== null && Object.hasOwn(value, key);
}

const HIDDEN = "(hidden)";

/** The value at `path` for use in messages. A secret scalar is replaced by `HIDDEN`. */
function displayValueAt(data: JsonValue, path: KeyPath): JsonValue | undefined {
  let value: JsonValue | undefined = data;
  for (const segment of path) {
    if (!has(value, String(segment))) return undefined;
    value = (value as Readonly<Record<string, JsonValue>>)[String(segment)];
  }
  return typeof value !== "object" && value !== undefined && isHiddenValue(path, value) ? HIDDEN : value;
}
