import { bareNumberAdvice } from "../text/duration.js";
import { isObject } from "./preprocess.js";
import type { JsonValue } from "./model.js";
import type { PathSegment } from "./problem.js";
import type { Shape } from "./shape.js";
import { isExact, Spelled, yamlValue } from "./spelled.js";
import { slipOf } from "./suggest.js";

type Path = readonly PathSegment[];

export type Findings = {
  readonly refuse: (path: Path, message: string) => void;
  readonly warn: (path: Path, message: string, isAboutKey?: boolean) => void;
};

/** Where a scalar is written: under a key of the schema, under a key of the user's choice, or in a list. */
type Place = "setting" | "attribute" | "entry" | "item";

const FLAGS: ReadonlyMap<string, boolean> = new Map([
  ...["true", "yes", "on"].map((word) => [word, true] as const),
  ...["false", "no", "off"].map((word) => [word, false] as const),
]);

/** Attributes that HAProxy takes, and that look like a misspelt key of a node. */
const NO_SLIPS: ReadonlySet<string> = new Set(["slowstart"]);
/** Custom attributes that HAProxy takes as a number: `inter: 2000.0` is 2000, and would be invalid as text. */
const NUMERIC_ATTRIBUTE =
  /^(minconn|maxqueue|pool[-_](max[-_]conn|purge[-_]delay)|(fast|down|agent[-_])?inter|fall|rise|(agent[-_])?port|error[-_]limit|slowstart)$/;
/** Distinct attribute names that are compared with the known keys. */
const SLIP_CHECKS_MAX = 1_000;

/**
 * Gives every scalar the type that the schema expects at its place. YAML picks types by appearance, so that a header
 * `0123` would be the number 123, and `backup: yes` would be text. The result contains no `Spelled` values.
 */
export function interpret(shape: Shape, data: JsonValue, findings: Findings): JsonValue {
  const slips = new Map<string, string | null>();
  const slipAmong = (key: string, known: readonly string[]): string | null => {
    if (!slips.has(key) && slips.size < SLIP_CHECKS_MAX)
      slips.set(key, NO_SLIPS.has(key) ? null : slipOf(key, known));
    return slips.get(key) ?? null;
  };
  const read = (expected: Shape, value: JsonValue, path: Path, place: Place): JsonValue => {
    if (Array.isArray(value)) {
      const items = value as readonly JsonValue[];
      return items.map((item, index) => read(expected.child(index), item, [...path, index], "item"));
    }
    if (!isObject(value)) {
      const result =
        typeof value === "string" ? fromText(expected, value) : fromTyped(expected, value, place);
      return review(expected, value, result, path, findings);
    }
    const mapping = expected.variantFor(value);
    const known = mapping.keysBesideCustom;
    const entries = Object.entries(value).map(([key, item]) => {
      const itemPlace = mapping.hasKey(key) ? "setting" : known.length > 0 ? "attribute" : "entry";
      const meant = itemPlace === "attribute" ? slipAmong(key, known) : null;
      if (meant !== null)
        findings.warn([...path, key], `is read as a custom attribute: did you mean "${meant}"?`, true);
      const written = known.length > 0 && keepsYamlType(key, item) ? yamlValue(item) : item;
      return [key, read(mapping.child(key), written, [...path, key], itemPlace)] as const;
    });
    return Object.fromEntries(entries);
  };
  return read(shape, data, [], "setting");
}

/** Whether a node's attribute is a number or a switch, although the schema also accepts text for it. */
function keepsYamlType(key: string, value: JsonValue): boolean {
  if (!(value instanceof Spelled)) return false;
  // `cookie: False` turns the cookie off.
  return key === "cookie" ? value.value === false : NUMERIC_ATTRIBUTE.test(key);
}

function fromText({ types, words, isText, isJson }: Shape, text: string): JsonValue {
  if (isText || isJson || words.has(text) || text.length > 32) return text;
  const takesText = types.has("string");
  if (!takesText && types.has("number") && /^[-+]?\d{1,15}(\.\d+)?$/.test(text)) return Number(text);
  const flag = FLAGS.get(text.toLowerCase());
  if (flag === undefined) return text;
  if (!flag && words.has("off")) return "off";
  // Where a command is accepted too, a quoted "true" is the program of that name.
  if (takesText) return types.has("boolean") && text.toLowerCase() !== String(flag) ? flag : text;
  return types.has("boolean") || words.has(flag) ? flag : text;
}

function fromTyped(shape: Shape, written: JsonValue, place: Place): JsonValue {
  const { types, words } = shape;
  const isSpelled = written instanceof Spelled;
  const value = isSpelled ? written.value : (written as number | boolean | null);
  const text = isSpelled ? written.text : String(value);
  const takesText = types.has("string");
  if (shape.isJson || words.has(value)) return value;
  if (value === null) {
    if (!isSpelled || !takesText) return null;
    if (written.isExpanded) return text === "" && place === "setting" ? null : text;
    return place === "item" || (place === "entry" && shape.isText && !types.has("null")) ? text : null;
  }
  if (types.has(typeof value === "number" ? "number" : "boolean")) {
    // A custom attribute such as `ssl: True` is a flag for HAProxy and for templates.
    const isFlag = place === "attribute" && typeof value === "boolean";
    return isSpelled && shape.isText && !isFlag ? text : value;
  }
  if (value === false && words.has("off")) return "off";
  // `log_dir: true` and `health: false` try to switch a setting on or off. They name no directory and no command.
  const isSwitch = typeof value === "boolean" && (shape.hints.has("path") || text === "false");
  return (takesText && !(isSwitch && place === "setting")) || words.has(text) ? text : value;
}

/** Reports a result that is probably not what the author meant. @returns The result; null if it is refused. */
function review(
  shape: Shape,
  written: JsonValue,
  result: JsonValue,
  path: Path,
  findings: Findings,
): JsonValue {
  if (typeof result === "number" && !isExact(result)) {
    const why = Number.isFinite(result)
      ? "is too large to store exactly as a number"
      : "must be a finite number";
    findings.refuse(path, `${why}: put it in quotes if it is text`);
    return null;
  }
  if (shape.hints.has("duration") && (typeof result === "number" || typeof result === "string")) {
    // Small values are normal for a setting whose default is below one second.
    const advice = /^\d+ms$/.test(String(shape.defaultValue)) ? null : bareNumberAdvice(String(result));
    if (advice !== null) findings.warn(path, advice);
  }
  if (!(written instanceof Spelled) || written.text === "") return result;
  // These warnings do not repeat the value, which may be a secret.
  if (result === null && shape.isText && shape.types.has("null"))
    findings.warn(path, 'is empty, because YAML reads null and ~ as no value: put it in quotes, or write ""');
  else if (typeof result === "number" && shape.isJson && !/^-?(0|[1-9]\d*)\.0+$/.test(written.text))
    findings.warn(path, "is read as a number, which loses its spelling: put it in quotes if it is text");
  return result;
}
