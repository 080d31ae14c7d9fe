import { tryOr } from "../errors.js";

/** Coordinators send the mappings and lists of a change as compact JSON, and strings unquoted. Null for a scalar. */
export function collectionIn(text: string): object | null {
  const value = tryOr<unknown>(() => JSON.parse(text), null);
  return typeof value === "object" && JSON.stringify(value) === text ? value : null;
}
