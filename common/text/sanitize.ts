/** Matches duckctl's colour codes, other control characters, and bidirectional overrides. */
const CONTROL_SEQUENCE =
  /\u001b\[(?:[12]|22|3[1239])m|\r(?!\n)|[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;

/** Makes untrusted text safe for a terminal by escaping control characters as `\u001b`, like JSON and YAML. */
export function sanitize(text: string, { hasColours }: { readonly hasColours: boolean }): string {
  return text.replaceAll(CONTROL_SEQUENCE, (match) => {
    if (hasColours && match.length > 1) return match;
    return `\\u${match.charCodeAt(0).toString(16).padStart(4, "0")}${match.slice(1)}`;
  });
}

/** Joins the lines of a text, for tables and lists. */
export function oneLine(text: string): string {
  const lines = text.split(/[\r\n]+/);
  return lines.length === 1 ? text : lines.map((line) => line.trim()).join(" ");
}
