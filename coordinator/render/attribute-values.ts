/* Parses node attributes, which are untyped: a user may write `5`, `"5"` or `yes`. */

export function integerOf(value: string | number | boolean): number | null {
  if (typeof value === "number") return Number.isInteger(value) ? value : null;
  if (typeof value === "string" && /^-?\d{1,10}$/.test(value)) return Number(value);
  return null;
}

export function booleanOf(value: string | number | boolean): boolean | null {
  if (typeof value === "boolean") return value;
  if (value === 1 || value === "true" || value === "on" || value === "yes" || value === "") return true;
  if (value === 0 || value === "false" || value === "off" || value === "no") return false;
  return null;
}
