/** Quotes a shell argument only if it has special characters. */
export function shellArg(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : shellQuote(text);
}

/** The text in single quotes, within which a POSIX shell interprets nothing. */
export function shellQuote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
