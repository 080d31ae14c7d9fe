import { MAX_VARIABLE_BYTES } from "../config/schema/values.js";

/**
 * Replaces control characters, because a value may quote a node's response with a NUL in it. An oversized value becomes
 * a notice that is not valid JSON: a truncated or empty list could be mistaken for the full one.
 */
export function sanitizeVariable(value: string): string {
  const bytes = Buffer.byteLength(value);
  if (bytes > MAX_VARIABLE_BYTES) return `(${bytes} bytes are too long for a variable: read standard input)`;
  return value.replaceAll(/[\u0000-\u001f\u007f]/g, " ");
}
