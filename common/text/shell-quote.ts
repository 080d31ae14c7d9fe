/** The text as one word of a shell command. It is quoted only where a shell could change it. */
export function shellWord(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : shellQuote(text);
}

/** The text in single quotes, within which a POSIX shell interprets nothing. */
export function shellQuote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
