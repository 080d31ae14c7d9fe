import type { JsonValue } from "../json.js";

/**
 * An unquoted scalar whose text cannot be recovered from its YAML value, such as `0123`, `1.10`, `True` or `~`. It
 * keeps both until the schema determines which one is meant (see coerce.ts).
 */
export class RawScalar {
  readonly [key: string]: JsonValue;
  readonly value: number | boolean | null;
  readonly text: string;
  /** The text comes from `${VAR}`. */
  readonly isExpanded: boolean;

  constructor(value: number | boolean | null, text: string, isExpanded = false) {
    this.value = value;
    this.text = text;
    this.isExpanded = isExpanded;
  }
}

/** Returns the plain value if `text` is its canonical spelling, otherwise a `RawScalar`. */
export function toScalar(value: number | boolean | null, text: string, isExpanded = false): JsonValue {
  const isCanonical = value === null ? text === "" && !isExpanded : String(value) === text && isExact(value);
  return isCanonical ? value : new RawScalar(value, text, isExpanded);
}

/** The value as YAML reads it. */
export function yamlValue(value: JsonValue): JsonValue {
  return value instanceof RawScalar ? value.value : value;
}

/** False for numbers that JSON cannot store, or that have lost digits. */
export function isExact(value: number | boolean): boolean {
  if (typeof value === "boolean") return true;
  return Number.isInteger(value) ? Number.isSafeInteger(value) : Number.isFinite(value);
}

/** Reads text from a variable or a command line: decimal numbers, booleans and null as in YAML, the rest as text. */
export function readUnquoted(text: string): JsonValue {
  if (/^(true|True|TRUE)$/.test(text)) return toScalar(true, text, true);
  if (/^(false|False|FALSE)$/.test(text)) return toScalar(false, text, true);
  if (/^(null|Null|NULL|~|)$/.test(text)) return toScalar(null, text, true);
  if (/^[-+]?(0|[1-9][0-9]{0,14})(\.[0-9]{1,15})?$/.test(text)) return toScalar(Number(text), text, true);
  return text;
}
