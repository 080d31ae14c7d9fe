import { isDeepStrictEqual } from "node:util";
import { messageOf, tryOr } from "../errors.js";
import { Pattern } from "./pattern.js";

/**
 * A condition on a JSON document: `[path, operator, value]`. A path looks like `data.items[0].id` or `["a.b"].c`, and
 * `""` or `$` is the whole document. Paths reach only own properties, never inherited ones.
 */
export type JsonMatcher = {
  readonly path: string;
  readonly segments: readonly (string | number)[];
  readonly operator: JsonOperator;
  readonly expected: unknown;
  readonly pattern: Pattern | null;
};

export const JSON_OPERATORS = [
  "eq",
  "ne",
  "exists",
  "gt",
  "gte",
  "lt",
  "lte",
  "matches",
  "contains",
] as const;
export type JsonOperator = (typeof JSON_OPERATORS)[number];

/** The value of a path that does not exist. */
const ABSENT = Symbol("absent");

const SEGMENT = /^(?:\.?([^.[\]"]+)|\[(\d{1,9})\]|\[("(?:[^"\\]|\\.)*")\])/;

/** Splits a path into property names and array indexes. Null if it is invalid. */
export function parseJsonPath(path: string): readonly (string | number)[] | null {
  let rest = path === "$" ? "" : path.replace(/^\$(?=[.[])/, "");
  if (rest.startsWith(".") && !path.startsWith("$")) return null;
  const segments: (string | number)[] = [];
  while (rest !== "") {
    const match = SEGMENT.exec(rest);
    if (match === null) return null;
    const [segment, name, index, quoted] = match;
    // Every name except the first needs a leading dot.
    if (name !== undefined && !segment.startsWith(".") && segments.length > 0) return null;
    if (quoted !== undefined) segments.push(tryOr(() => String(JSON.parse(quoted)), quoted.slice(1, -1)));
    else segments.push(index === undefined ? (name ?? "") : Number(index));
    rest = rest.slice(segment.length);
  }
  return segments;
}

/** Validates and compiles a condition. `exists` takes no value, or `false` to require absence. @throws Error */
export function compileJsonMatcher(triple: readonly unknown[]): JsonMatcher {
  const [path, operator, expected] = triple;
  if (typeof path !== "string" || triple.length > 3) {
    throw new Error(
      'is not a valid condition: use [path, operator, value], such as ["data.state", eq, "ready"]',
    );
  }
  const segments = parseJsonPath(path);
  if (segments === null) {
    throw new Error(
      `has the invalid path ${JSON.stringify(path)}: use names and [indexes], such as data.items[0].id`,
    );
  }
  if (!isOperator(operator)) {
    throw new Error(
      `has the unknown operator ${JSON.stringify(operator)}: use one of ${JSON_OPERATORS.join(", ")}`,
    );
  }
  const problem = problemOf(operator, expected, triple.length === 3);
  if (problem !== null) throw new Error(problem);
  const pattern = operator === "matches" ? new Pattern(expected as string) : null;
  return {
    path,
    segments,
    operator,
    expected: operator === "exists" ? expected !== false : expected,
    pattern,
  };
}

function isOperator(value: unknown): value is JsonOperator {
  return JSON_OPERATORS.some((known) => known === value);
}

function problemOf(operator: JsonOperator, expected: unknown, hasValue: boolean): string | null {
  if (operator === "exists") {
    return !hasValue || typeof expected === "boolean"
      ? null
      : "uses exists with an invalid value: omit the value, or use true or false";
  }
  if (!hasValue) return `uses ${operator} without a value: write [path, ${operator}, value]`;
  if (operator === "matches") {
    if (typeof expected !== "string")
      return "uses matches with a value that is not a string: use a regular expression in RE2 syntax";
    try {
      new Pattern(expected);
    } catch (thrown) {
      return `uses matches with ${JSON.stringify(expected)}, which ${messageOf(thrown)}`;
    }
  }
  const isOrder = operator === "gt" || operator === "gte" || operator === "lt" || operator === "lte";
  if (isOrder && typeof expected !== "number")
    return `uses ${operator} with ${JSON.stringify(expected)}: use a number`;
  return null;
}

/** Describes why the document does not match. Null if it matches. */
export function jsonMismatch(document: unknown, matcher: JsonMatcher): string | null {
  const actual = valueAt(document, matcher.segments);
  if (isMatch(actual, matcher)) return null;
  const subject = matcher.path === "" ? "the document" : matcher.path;
  if (matcher.operator === "exists") {
    return matcher.expected === true
      ? `${subject} is absent`
      : `${subject} is ${brief(actual)}, expected it to be absent`;
  }
  return `${subject} is ${brief(actual)}, expected ${matcher.operator} ${brief(matcher.expected)}`;
}

function isMatch(actual: unknown, { operator, expected, pattern }: JsonMatcher): boolean {
  if (operator === "exists") return (actual !== ABSENT) === expected;
  // An absent value fails every comparison, including `ne`.
  if (actual === ABSENT) return false;
  switch (operator) {
    case "eq":
      return isDeepStrictEqual(actual, expected);
    case "ne":
      return !isDeepStrictEqual(actual, expected);
    case "gt":
      return typeof actual === "number" && actual > (expected as number);
    case "gte":
      return typeof actual === "number" && actual >= (expected as number);
    case "lt":
      return typeof actual === "number" && actual < (expected as number);
    case "lte":
      return typeof actual === "number" && actual <= (expected as number);
    case "matches":
      return (
        ["string", "number", "boolean"].includes(typeof actual) && pattern?.test(String(actual)) === true
      );
    case "contains":
      return contains(actual, expected);
  }
}

/** Looks for a substring, a list element or an object key. */
function contains(actual: unknown, expected: unknown): boolean {
  if (typeof actual === "string") return actual.includes(String(expected));
  if (Array.isArray(actual)) return actual.some((element) => isDeepStrictEqual(element, expected));
  return (
    typeof actual === "object" &&
    actual !== null &&
    typeof expected === "string" &&
    Object.hasOwn(actual, expected)
  );
}

function valueAt(document: unknown, segments: readonly (string | number)[]): unknown {
  let value = document;
  for (const segment of segments) {
    if (typeof value !== "object" || value === null) return ABSENT;
    const isReachable = typeof segment === "string" ? !Array.isArray(value) : Array.isArray(value);
    if (!isReachable || !Object.hasOwn(value, segment)) return ABSENT;
    value = (value as Record<string | number, unknown>)[segment];
  }
  return value;
}

/** Truncates an untrusted value for a message. */
function brief(value: unknown): string {
  const text = value === ABSENT ? "absent" : (JSON.stringify(value) ?? "undefined");
  return text.length > 80 ? `${text.slice(0, 79)}…` : text;
}
