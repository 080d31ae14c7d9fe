/** Reads the labels of containers and file targets by the rules of the configuration file. */
import type * as z from "zod";
import { coerceAttributes, validateNodeAttributes } from "../../common/config/node-attributes.js";
import { ClusterduckError } from "../../common/errors.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { truncate } from "../../common/text/truncate.js";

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
  return validateNodeAttributes({ ...coerceAttributes(labels, () => undefined), ...texts });
}
