/** Escapes text as one argument in HAProxy's configuration (manual, section 2.2). `$` is special only inside quotes. */
export function haproxyQuote(text: string): string {
  return text.replaceAll(/[ "'\\#]/g, "\\$&");
}

const WORD = /#.*|(?:\\.?|"(?:\\.|[^"\\])*"?|'[^']*'?|[^ \t\r"'\\#])+/g;
const QUOTED = /\\([ "'\\#])|"((?:\\.|[^"\\])*)"|'([^']*)'/g;

/** Splits a line of HAProxy's configuration into its arguments. Variables are not expanded. */
export function haproxyWords(line: string): string[] {
  return haproxyRawWords(line).map((word) =>
    word.replaceAll(
      QUOTED,
      (_, escaped?: string, weak?: string, strong?: string) =>
        escaped ?? strong ?? weak?.replaceAll(/\\([ "'\\#$])/g, "$1") ?? "",
    ),
  );
}

/** The arguments of a line as they are written, with their quotes. */
export function haproxyRawWords(line: string): string[] {
  return (line.match(WORD) ?? []).filter((word) => !word.startsWith("#"));
}
