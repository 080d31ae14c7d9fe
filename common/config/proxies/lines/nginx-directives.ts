/** Represents a frontend without a name, or with only `_`, the conventional name of a catch-all server. */
const CATCH_ALL = "";

/** The host names that an nginx frontend's `server_name` lines declare. Null if they may be in an included file. */
export function serverNamesOf(options: readonly string[]): ReadonlySet<string> | null {
  const directives = directivesOf(options);
  if (directives.some(([name]) => name === "include")) return null;
  const names = directives
    .flatMap(([name, ...values]) => (name === "server_name" ? values : []))
    .flatMap((name) => (name.startsWith(".") ? [name.slice(1), `*${name}`] : name))
    // Names that start with "~" are regular expressions.
    .map((name) => (name.startsWith("~") ? name : name.toLowerCase()));
  return new Set(names.every((name) => name === "_") ? [CATCH_ALL] : names);
}

export function isCatchAll(options: readonly string[]): boolean {
  const names = serverNamesOf(options);
  return names?.size === 1 && names.has(CATCH_ALL);
}

const TOKEN = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|#.*|[;{}]|(?:\$\{\w+\}|[^\s;{}])+/g;

/**
 * Splits lines of nginx configuration into the words of each directive, without quotes, comments or nesting.
 * @param depthMax Leaves out the directives in more deeply nested blocks.
 */
export function directivesOf(lines: readonly string[], depthMax = Infinity): readonly (readonly string[])[] {
  const directives: string[][] = [[]];
  let depth = 0;
  for (const token of lines.flatMap((line) => line.match(TOKEN) ?? [])) {
    if (token === "{") depth++;
    if (token === "}") depth--;
    if (/^[;{}]$/.test(token)) directives.push([]);
    else if (depth <= depthMax && !token.startsWith("#"))
      directives.at(-1)?.push(token.replace(/^(["'])(.*)\1$/, "$2").replaceAll(/\\(["'\\])/g, "$1"));
  }
  return directives;
}

/** The text of each directive that is outside any block and opens none, with its quotes. */
export function outerDirectivesOf(lines: readonly string[]): readonly OuterDirective[] {
  const directives: OuterDirective[] = [];
  let words: string[] = [];
  let depth = 0;
  for (const [index, line] of lines.entries())
    for (const token of (line.match(TOKEN) ?? []).filter((each) => !each.startsWith("#"))) {
      if (token === "{") depth++;
      if (token === "}") depth--;
      if (token === ";" && depth === 0) directives.push({ text: `${words.join(" ")};`, index });
      words = /^[;{}]$/.test(token) ? [] : [...words, token];
    }
  return directives;
}

/** `index` is that of the line in which the directive ends. */
type OuterDirective = { readonly text: string; readonly index: number };
