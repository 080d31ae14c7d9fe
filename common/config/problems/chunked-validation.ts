import * as z from "zod";
import { isObject } from "../yaml/preprocess.js";
import { CONFIG_LIMITS } from "../defaults.js";
import type { JsonValue, KeyPath } from "../json.js";
import type { SchemaShape } from "../yaml/shape.js";
import { PARSE_OPTIONS } from "./zod-problems.js";

/** Data with at most this many values is cheap to validate in one pass, even if every value is wrong. */
const LARGE_VALUES = 1_000;
const CHUNK_VALUES = 500;

/** Compiling a parser for each object schema pays off on large data. */
const COMPILED = { ...PARSE_OPTIONS, jitless: false };

type Issue = z.core.$ZodIssue;

export function parseOptionsFor(data: JsonValue): z.core.ParseContext<Issue> {
  return countValues(data, LARGE_VALUES) <= LARGE_VALUES ? PARSE_OPTIONS : COMPILED;
}

/**
 * Validates large data in chunks and stops early, because Zod collects every issue, at several kilobytes each, before
 * it returns. The result also holds for any longer text that starts with `data`.
 * @returns The first issues if there are too many to report or a large collection has the wrong type, else null.
 */
export function validateInChunks(shape: SchemaShape, data: JsonValue): readonly Issue[] | null {
  if (countValues(data, LARGE_VALUES) <= LARGE_VALUES) return null;
  const issues: Issue[] = [];
  for (const chunk of chunksOf(shape, data, [])) {
    const found = issuesOf(chunk);
    issues.push(...found);
    if (issues.length > CONFIG_LIMITS.problems || (chunk.kind === "wrongType" && found.length > 0))
      return issues;
  }
  return null;
}

/** A small value to validate. For a wrong type or an unknown key, it is a placeholder with the same fault. */
type Chunk = {
  readonly kind: "value" | "wrongType" | "unknownKey";
  readonly shape: SchemaShape;
  readonly value: JsonValue;
  readonly path: KeyPath;
};

function* chunksOf(shape: SchemaShape, value: JsonValue, path: KeyPath): Iterable<Chunk> {
  if (shape.schemas.length === 0 || shape.isJson) return;
  const { types } = shape;
  const isList = Array.isArray(value);
  if (countValues(value, CHUNK_VALUES) <= CHUNK_VALUES) yield { kind: "value", shape, value, path };
  else if (isList ? !types.has("array") : !types.has("object") && !types.has("record"))
    yield { kind: "wrongType", shape, value: isList ? [] : {}, path };
  else {
    const variant = shape.variantFor(value);
    const entries = isObject(value) ? Object.entries(value) : (value as readonly JsonValue[]).entries();
    for (const [segment, item] of entries) {
      const child = variant.child(segment);
      if (child.schemas.length > 0) yield* chunksOf(child, item, [...path, segment]);
      else yield { kind: "unknownKey", shape: variant, value: { [segment]: null }, path };
    }
  }
}

function issuesOf({ kind, shape, value, path }: Chunk): readonly Issue[] {
  const errors = shape.schemas.map((schema) => z.safeParse(schema, value, COMPILED).error);
  if (errors.includes(undefined)) return [];
  return (errors[0]?.issues ?? [])
    .filter(({ code }) => kind !== "unknownKey" || code === "unrecognized_keys")
    .map((issue) => ({ ...issue, path: [...path, ...issue.path] }));
}

/** Counts the values in a tree, but stops once the count exceeds `limit`. */
function countValues(value: JsonValue, limit: number): number {
  let count = 1;
  if (typeof value !== "object" || value === null) return count;
  for (const item of Array.isArray(value) ? (value as readonly JsonValue[]) : Object.values(value)) {
    if (count > limit) break;
    count += countValues(item, limit - count);
  }
  return count;
}
