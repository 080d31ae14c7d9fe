/** Our lines that the user's do not replace: nginx refuses most directives that stand twice. */
export function beside(theirs: readonly string[], ours: readonly string[]): readonly string[] {
  const taken = new Set(theirs.map(directiveOf));
  return ours.filter((line) => !taken.has(directiveOf(line)));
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

/** A header that is set, or a variable that is mapped, is one of many. */
function directiveOf(line: string): string {
  const [directive = "", name = ""] = line.trim().split(/[\s;]+/, 2);
  return isHeader(line) ? `${directive} ${name.toLowerCase()}` : directive;
}

export function isHeader(line: string): boolean {
  return /^\s*(proxy|grpc)_set_header\s/.test(line);
}

export function indented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => (line === "" ? "" : `  ${line}`));
}
