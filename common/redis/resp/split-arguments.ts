const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/**
 * Splits a line as Redis splits inline commands and configuration directives: at whitespace, with backslash escapes in
 * double quotes and only `\'` in single quotes. Null if a quote is unclosed or followed by text.
 */
export function splitArguments(line: string): readonly string[] | null {
  // `\xHH` denotes a byte, so the line is processed as bytes and each argument is decoded at the end.
  const bytes = Buffer.from(line).toString("latin1");
  const argument = /([^ \t\r\n"']*)(?:"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\'|\\(?!'))*)')?([ \t\r\n]|$)/y;
  const args: string[] = [];
  const text = bytes.replace(/^[ \t\r\n]+/, "");
  while (argument.lastIndex < text.length) {
    const match = argument.exec(text);
    if (match === null) return null;
    const [, bare = "", double, single] = match;
    const quoted = double?.replaceAll(/\\(x[\da-fA-F]{2}|[^])/g, unescape) ?? single?.replaceAll("\\'", "'");
    if (bare !== "" || quoted !== undefined)
      args.push(Buffer.from(bare + (quoted ?? ""), "latin1").toString());
    while (/[ \t\r\n]/.test(text.charAt(argument.lastIndex))) argument.lastIndex++;
  }
  return args;
}

function unescape(_match: string, code: string): string {
  return code.length === 3
    ? String.fromCodePoint(Number.parseInt(code.slice(1), 16))
    : (ESCAPES[code] ?? code);
}
