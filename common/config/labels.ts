/** Reads the labels of containers and file targets by the rules of the configuration file. */
import type * as z from "zod";
import { coerceAttributes, validateNodeAttributes } from "./node-attributes.js";
import { validateTags } from "./schema/tags.js";
import { FORBIDDEN_KEY } from "./yaml/nodes.js";
import { ClusterduckError } from "../errors.js";
import type { NodeAttributes } from "../model/node.js";
import { truncate } from "../text/truncate.js";

export type LabelValues = Readonly<Record<string, string>>;

/** The labels that start with `prefix`, without it. */
export function labelsUnder(prefix: string, labels: LabelValues): LabelValues {
  return Object.fromEntries(
    Object.entries(labels).flatMap(([key, value]) =>
      key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [],
    ),
  );
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function parseLabel<Value>(label: string, text: string, schema: z.ZodType<Value>): Value {
  const parsed = schema.safeParse(text);
  if (parsed.success) return parsed.data;
  const problem = `label ${label}=${JSON.stringify(truncate(text, 100))} ${parsed.error.issues[0]?.message}`;
  throw new ClusterduckError("INVALID_ARGUMENT", problem);
}

/**
 * Gives label values the types that they would have in the file, and validates them.
 * @param texts Attributes that stay text, even if they look like numbers.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function attributesFromLabels(labels: LabelValues, texts: LabelValues = {}): NodeAttributes {
  // This name cannot be stored. It configures nothing, so it must not cost the node its traffic.
  const storable = Object.fromEntries(Object.entries(labels).filter(([name]) => name !== FORBIDDEN_KEY));
  return validateNodeAttributes({ ...coerceAttributes(storable, () => undefined), ...texts });
}

/** The labels whose key starts with one of the comma-separated `prefixes`. */
export function selectLabels(prefixes: string | undefined, labels: LabelValues): LabelValues {
  const wanted = (prefixes ?? "").split(",").flatMap((prefix) => prefix.trim() || []);
  return Object.fromEntries(
    Object.entries(labels).filter(([key]) => wanted.some((prefix) => key.startsWith(prefix))),
  );
}

/**
 * Makes a tag `KEY=VALUE` of each label. They are sorted, because labels have no order.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function tagsFromLabels(labels: LabelValues): readonly string[] {
  // A long Traefik rule is often written on several lines, and a tag is one line.
  const oneLine = (value: string): string =>
    value
      .split(/[\r\n]+/)
      .map((part) => part.trim())
      .join(" ")
      .trim();
  return validateTags(
    Object.entries(labels)
      .map(([key, value]) => `${key}=${/[\r\n]/.test(value) ? oneLine(value) : value}`)
      .sort(),
  );
}
