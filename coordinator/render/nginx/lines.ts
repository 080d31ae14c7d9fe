/** Returns the `defaults` that the user's lines do not set, because nginx rejects most duplicate directives. */
export function unlessSet(userLines: readonly string[], defaults: readonly string[]): readonly string[] {
  const taken = new Set(userLines.map(directiveOf));
  return defaults.filter((line) => !taken.has(directiveOf(line)));
}

/**
 * Whether the user's lines may contain a directive, anywhere in a line or in a file that they include. Repeating it
 * would make nginx reject the file, or override the user's value.
 */
export function mayContain(userLines: readonly string[], directive: RegExp): boolean {
  return userLines.some(
    (line) => !/^\s*#/.test(line) && (directive.test(line) || /\binclude\s(?![^;]*mime\.types)/.test(line)),
  );
}

/** The key for finding duplicates. Header directives may repeat, so theirs includes the header's name. */
function directiveOf(line: string): string {
  const [directive = "", name = ""] = line.trim().split(/[\s;]+/, 2);
  return isHeaderDirective(line) ? `${directive} ${name.toLowerCase()}` : directive;
}

export function isHeaderDirective(line: string): boolean {
  return /^\s*(proxy|grpc)_set_header\s/.test(line);
}

export function indented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => (line === "" ? "" : `  ${line}`));
}
