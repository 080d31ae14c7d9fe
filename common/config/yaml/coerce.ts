import { bareNumberAdvice } from "../../text/duration.js";
import { isObject } from "./preprocess.js";
import type { JsonValue, KeyPath } from "../json.js";
import type { SchemaShape } from "./shape.js";
import { isExact, RawScalar, yamlValue } from "./raw-scalar.js";
import { typoOf } from "../problems/suggest.js";

export type CoercionReporter = {
  readonly refuse: (path: KeyPath, message: string) => void;
  readonly warn: (path: KeyPath, message: string, isAboutKey?: boolean) => void;
};

/** Where a scalar is: under a schema key, a custom node attribute, a user-defined key, or in a list. */
type ScalarContext = "setting" | "attribute" | "entry" | "item";

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...["true", "yes", "on"].map((word) => [word, true] as const),
  ...["false", "no", "off"].map((word) => [word, false] as const),
]);

/** Valid HAProxy attributes that resemble a misspelt node key. */
const NOT_TYPOS: ReadonlySet<string> = new Set(["slowstart"]);
/** Custom attributes that HAProxy takes as a number: `inter: 2000.0` is 2000, and would be invalid as text. */
const NUMERIC_ATTRIBUTE =
  /^(minconn|maxqueue|pool[-_](max[-_]conn|purge[-_]delay)|(fast|down|agent[-_])?inter|fall|rise|(agent[-_])?port|error[-_]limit|slowstart)$/;
/** Maximum number of distinct attribute names that are checked for typos. */
const TYPO_CHECKS_MAX = 1_000;

/**
 * Coerces every scalar to the type that the schema expects at its path. YAML infers types from appearance: a header
 * `0123` would be the number 123, and `backup: yes` text. The result has no `RawScalar` values.
 */
export function coerceTypes(shape: SchemaShape, data: JsonValue, reporter: CoercionReporter): JsonValue {
  const typos = new Map<string, string | null>();
  const findTypo = (key: string, known: readonly string[]): string | null => {
    if (!typos.has(key) && typos.size < TYPO_CHECKS_MAX)
      typos.set(key, NOT_TYPOS.has(key) ? null : typoOf(key, known));
    return typos.get(key) ?? null;
  };
  const coerce = (
    expected: SchemaShape,
    value: JsonValue,
    path: KeyPath,
    context: ScalarContext,
  ): JsonValue => {
    if (Array.isArray(value)) {
      const items = value as readonly JsonValue[];
      return items.map((item, index) => coerce(expected.child(index), item, [...path, index], "item"));
    }
    if (!isObject(value)) {
      const result =
        typeof value === "string" ? coerceString(expected, value) : coerceNonString(expected, value, context);
      return checkResult(expected, value, result, path, reporter);
    }
    const mapping = expected.variantFor(value);
    const known = mapping.fixedKeys;
    const entries = Object.entries(value).map(([key, item]) => {
      const itemContext = mapping.hasKey(key) ? "setting" : known.length > 0 ? "attribute" : "entry";
      const suggestion = itemContext === "attribute" ? findTypo(key, known) : null;
      if (suggestion !== null)
        reporter.warn([...path, key], `is read as a custom attribute: did you mean "${suggestion}"?`, true);
      const raw = known.length > 0 && keepsYamlType(key, item) ? yamlValue(item) : item;
      return [key, coerce(mapping.child(key), raw, [...path, key], itemContext)] as const;
    });
    return entries.every(([key, item]) => item === value[key]) ? value : Object.fromEntries(entries);
  };
  return coerce(shape, data, [], "setting");
}

/** Whether a node attribute stays a number or boolean, although the schema also accepts text for it. */
function keepsYamlType(key: string, value: JsonValue): boolean {
  if (!(value instanceof RawScalar)) return false;
  // `cookie: False` turns the cookie off.
  return key === "cookie" ? value.value === false : NUMERIC_ATTRIBUTE.test(key);
}

function coerceString({ types, literals, isText, isJson }: SchemaShape, text: string): JsonValue {
  if (isText || isJson || literals.has(text) || text.length > 32) return text;
  const takesText = types.has("string");
  if (!takesText && types.has("number") && /^[-+]?\d{1,15}(\.\d+)?$/.test(text)) return Number(text);
  const flag = BOOLEANS.get(text.toLowerCase());
  if (flag === undefined) return text;
  if (!flag && literals.has("off")) return "off";
  // Where a command is accepted too, a quoted "true" is the program of that name.
  if (takesText) return types.has("boolean") && text.toLowerCase() !== String(flag) ? flag : text;
  return types.has("boolean") || literals.has(flag) ? flag : text;
}

function coerceNonString(shape: SchemaShape, raw: JsonValue, context: ScalarContext): JsonValue {
  const { types, literals } = shape;
  const isRaw = raw instanceof RawScalar;
  const value = isRaw ? raw.value : (raw as number | boolean | null);
  const text = isRaw ? raw.text : String(value);
  const takesText = types.has("string");
  if (shape.isJson || literals.has(value)) return value;
  if (value === null) {
    if (!isRaw || !takesText) return null;
    if (raw.isExpanded) return text === "" && context === "setting" ? null : text;
    return context === "item" || (context === "entry" && shape.isText && !types.has("null")) ? text : null;
  }
  if (types.has(typeof value === "number" ? "number" : "boolean")) {
    // A custom attribute such as `ssl: True` is a flag for HAProxy and for templates.
    const isFlag = context === "attribute" && typeof value === "boolean";
    return isRaw && shape.isText && !isFlag ? text : value;
  }
  if (value === false && literals.has("off")) return "off";
  // `log_dir: true` and `health: false` are meant as on/off switches, not as a directory or a command.
  const isSwitch = typeof value === "boolean" && (shape.hints.has("path") || text === "false");
  return (takesText && !(isSwitch && context === "setting")) || literals.has(text) ? text : value;
}

/** Reports a result that is probably not what the author meant. @returns The result, or null if rejected. */
function checkResult(
  shape: SchemaShape,
  raw: JsonValue,
  result: JsonValue,
  path: KeyPath,
  reporter: CoercionReporter,
): JsonValue {
  if (typeof result === "number" && !isExact(result)) {
    const reason = Number.isFinite(result)
      ? "is too large to store exactly as a number"
      : "must be a finite number";
    reporter.refuse(path, `${reason}: put it in quotes if it is text`);
    return null;
  }
  if (shape.hints.has("duration") && (typeof result === "number" || typeof result === "string")) {
    // Small values are normal for a setting whose default is below one second.
    const isShort = /^\d+ms$/.test(String(shape.defaultValue)) || shape.hints.has("subsecond");
    const advice = isShort ? null : bareNumberAdvice(String(result));
    if (advice !== null) reporter.warn(path, advice);
  }
  if (!(raw instanceof RawScalar) || raw.text === "") return result;
  // These warnings do not repeat the value, which may be a secret.
  if (result === null && shape.isText && shape.types.has("null"))
    reporter.warn(path, 'is empty, because YAML reads null and ~ as no value: put it in quotes, or write ""');
  else if (typeof result === "number" && shape.isJson && !/^-?(0|[1-9]\d*)\.0+$/.test(raw.text))
    reporter.warn(path, "is read as a number, which loses its spelling: put it in quotes if it is text");
  return result;
}
