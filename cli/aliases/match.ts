import { NOUNS } from "./table.js";

export type Match = {
  /** The matched words by placeholder, such as `$NODE`. */
  readonly values: Readonly<Record<string, readonly string[]>>;
  readonly rest: readonly string[];
};

/** Matches the first arguments of a command line against a pattern of table.ts. Null if they do not match. */
export function match(pattern: string, words: readonly string[]): Match | null {
  const values: Record<string, readonly string[]> = {
    $VERB: words.slice(0, 1).map((word) => word.toLowerCase()),
  };
  let rest = words;
  for (const part of pattern.split(" ")) {
    if (part === "...") return { values, rest: [] };
    const token = part.replace(/\?$/, "");
    const matched = rest.slice(0, matchLength(token, rest));
    if (matched.length === 0 && token === part) return null;
    if (token === "NODE" || token === "NAME") values[`$${token}`] = matched;
    else if (NOUNS.includes(pluralOf(matched[0]))) values["$NOUN"] = [pluralOf(matched[0])];
    rest = rest.slice(matched.length);
  }
  return { values, rest };
}

/** The arguments of a target (a duckctl command of table.ts), with its placeholders replaced. */
export function fill(target: string, { values }: Match): readonly string[] {
  return target.split(" ").flatMap((word) => values[word] ?? word);
}

/** The number of words that the token matches, or 0. */
function matchLength(token: string, [first, second]: readonly string[]): number {
  if (token === "NAME") return isArgument(first) ? 1 : 0;
  if (token === "NODE") return isAddress(first) ? 1 : isArgument(first) && isAddress(second) ? 2 : 0;
  const choices = token === "NOUN" ? NOUNS : token.split("|");
  const word = first?.toLowerCase() ?? "";
  return choices.includes(word) || (NOUNS.includes(`${word}s`) && choices.includes(`${word}s`)) ? 1 : 0;
}

function pluralOf(word: string = ""): string {
  return word.toLowerCase().replace(/s?$/, "s");
}

/** A lone `-` means standard input and is not a flag. */
function isArgument(word: string | undefined): word is string {
  return word !== undefined && (word === "-" || !word.startsWith("-"));
}

function isAddress(word: string | undefined): boolean {
  return isArgument(word) && word.includes(":");
}
