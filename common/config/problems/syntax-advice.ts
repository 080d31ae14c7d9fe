import type { YAMLError } from "yaml";

/* Turns the YAML parser's errors into advice for the mistakes that people make most often. */

const INVISIBLE_NAMES: Readonly<Record<string, string>> = {
  "\u00a0": "a no-break space",
  "\u202f": "a narrow no-break space",
  "\u3000": "an ideographic space",
  "\u200b": "a zero-width space",
  "\ufeff": "a byte order mark",
};
/** Unicode spaces in the indentation, or after `:` or `-`. They come from web pages, chats and documents. */
const INVISIBLE = /(?<=^ {0,200}|[:-] ?)[\u00a0\u2000-\u200b\u202f\u2060\u3000\ufeff]/m;

/** The first character that looks like a space where YAML needs a real one. */
export function findInvisible(text: string): { readonly offset: number; readonly message: string } | null {
  const match = INVISIBLE.exec(text);
  if (match === null) return null;
  const code = match[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const name = INVISIBLE_NAMES[match[0]] ?? "a Unicode space";
  return {
    offset: match.index,
    message: `the line contains ${name} (U+${code}), which YAML reads as text: replace it with a normal space`,
  };
}

/** Advice for a line that YAML cannot read because a value needs quotes; null if there is none. */
export function quotingAdvice(line: string): string | null {
  const address = /(?<=[\s,[])\[[0-9A-Fa-f.]{0,4}:[0-9A-Fa-f:.]{1,45}(%[\w.-]{1,20})?\]:\d{1,5}/.exec(
    line,
  )?.[0];
  if (address !== undefined)
    return `YAML reads [ as the start of a list: put the address in quotes: "${address}"`;
  if (/[[{,:] ?[\w.:/-]{0,100}\$\{/.test(line) && /(^|[\s-])[[{]/.test(line))
    return 'inside [ ] and { }, put a value with a variable in quotes: "${NAME}"';
  return null;
}

/** These messages of the parser can quote the text. */
const QUOTING_CODES: ReadonlySet<string> = new Set([
  "TAG_RESOLVE_FAILED",
  "UNEXPECTED_TOKEN",
  "BAD_SCALAR_START",
  "BAD_DIRECTIVE",
  "BAD_ALIAS",
]);

export const QUOTE_SECRET =
  "put the value in single quotes, because it contains a character that is special in YAML";

/** Rewrites a parser error as advice. @param isSecretLine The message must not quote the line. */
export function describeSyntaxError(error: YAMLError, line: string, isSecretLine: boolean): string {
  if (error.code === "MULTIPLE_DOCS") return "only one YAML document is allowed: remove the --- line";
  if (line.startsWith("```")) return "remove this Markdown code fence";
  if (error.code === "BAD_DQ_ESCAPE")
    return "invalid escape sequence in double quotes: use single quotes, or write \\\\ for a backslash";
  const message = error.message.charAt(0).toLowerCase() + error.message.slice(1);
  if (error.code === "TAB_AS_INDENT") return `${message} (indent with spaces, not tabs)`;
  // After an earlier error, the parser quotes whole tokens from any later line.
  const withoutToken = error.code === "UNEXPECTED_TOKEN" ? message.replace(/: [^]*/, "") : message;
  const isQuoting = isSecretLine && QUOTING_CODES.has(error.code);
  const advice =
    quotingAdvice(line) ??
    (isQuoting ? `unexpected text: check the indentation, or ${QUOTE_SECRET}` : withoutToken);
  return /^ *\t/.test(line) ? `${advice} (indent with spaces, not tabs)` : advice;
}
