import * as z from "zod";
import { isObject } from "./arrange.js";
import { CONFIG_LIMITS } from "./defaults.js";
import type { JsonValue } from "./model.js";
import type { PathSegment } from "./problem.js";
import type { Shape } from "./shape.js";
import { PARSE_OPTIONS } from "./zod-problems.js";

/** Data with fewer values is cheap to validate whole, even if every value is wrong. */
const LARGE_VALUES = 5_000;
const PIECE_VALUES = 500;

type Issue = z.core.$ZodIssue;

/**
 * Zod collects every issue before it returns, at several kilobytes each. This validates large data in small pieces
 * and stops early.
 * @returns The first issues if there are more than can be reported; otherwise null.
 */
export function findManyIssues(shape: Shape, data: JsonValue): readonly Issue[] | null {
  if (countValues(data, LARGE_VALUES) <= LARGE_VALUES) return null;
  const issues: Issue[] = [];
  for (const found of issuesByPiece(shape, data, [])) {
    issues.push(...found);
    if (issues.length > CONFIG_LIMITS.problems) return issues;
  }
  return null;
}

function* issuesByPiece(shape: Shape, value: JsonValue, path: readonly PathSegment[]): Iterable<Issue[]> {
  if (shape.schemas.length === 0 || shape.isJson) return;
  if (countValues(value, PIECE_VALUES) > PIECE_VALUES) {
    const variant = shape.variantFor(value);
    for (const [segment, item] of entriesOf(value))
      yield* issuesByPiece(variant.child(segment), item, [...path, segment]);
    return;
  }
  const errors = shape.schemas.map((schema) => z.safeParse(schema, value, PARSE_OPTIONS).error);
  if (errors.includes(undefined)) return;
  yield (errors[0]?.issues ?? []).map((issue) => ({ ...issue, path: [...path, ...issue.path] }));
}

/** Stops counting above `limit`. */
function countValues(value: JsonValue, limit: number): number {
  let count = 1;
  if (typeof value !== "object" || value === null) return count;
  for (const item of Array.isArray(value) ? (value as readonly JsonValue[]) : Object.values(value)) {
    if (count > limit) break;
    count += countValues(item, limit - count);
  }
  return count;
}

function entriesOf(value: JsonValue): Iterable<readonly [PathSegment, JsonValue]> {
  return isObject(value) ? Object.entries(value) : (value as readonly JsonValue[]).entries();
}
