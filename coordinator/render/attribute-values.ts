/* Parses node attributes, which are untyped: a user may write `5`, `"5"` or `yes`. */
import { booleanOf, hasFlag } from "../../common/config/attribute-flags.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { hasControlCharacter } from "./text.js";

export { booleanOf };

/** Reports a problem that does not prevent rendering. */
export type Warn = (problem: string) => void;

export function integerOf(value: string | number | boolean): number | null {
  if (typeof value === "number") return Number.isInteger(value) ? value : null;
  if (typeof value === "string" && /^-?\d{1,10}$/.test(value)) return Number(value);
  return null;
}

export function allowsTraffic(attributes: NodeAttributes): boolean {
  return (
    integerOf(attributes["weight"] ?? 1) !== 0 &&
    !hasFlag(attributes, "down") &&
    !hasFlag(attributes, "drain")
  );
}

/** The `comment` attribute, or null if it is unset or unsafe to write into a file. */
export function commentOf(value: unknown, warn: Warn): string | null {
  if (typeof value !== "string" || value === "") return null;
  if (!hasControlCharacter(value)) return value;
  warn(`attribute "comment" is ignored: it contains a control character`);
  return null;
}

/** Reports that an attribute is ignored. Returns null, for use as the parsed value. */
export function warnInvalid(name: string, value: unknown, expected: string, warn: Warn): null {
  warn(`attribute "${name}" is ignored: got ${JSON.stringify(value)}, expected ${expected}`);
  return null;
}
