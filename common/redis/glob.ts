type Part = "any" | ((character: string) => boolean);

/** Longer patterns never match. Channel and cluster names are short. */
const PATTERN_MAX = 200;

/** Matches Redis's glob-style patterns: `*`, `?`, `[…]`, and `\` to escape a character. */
export function matchesGlob(pattern: string, text: string): boolean {
  if (pattern.length > PATTERN_MAX) return false;
  const parts = partsOf(pattern);
  let [textAt, partAt] = [0, 0];
  // The last `*` and the end of its match so far. Backtracking never has to return to an earlier `*`.
  let [star, starEnd] = [-1, 0];
  while (textAt < text.length) {
    const part = parts[partAt];
    if (part === "any") [star, starEnd, partAt] = [partAt, textAt, partAt + 1];
    else if (part?.(text[textAt] ?? "") === true) [textAt, partAt] = [textAt + 1, partAt + 1];
    else if (star >= 0) [starEnd, textAt, partAt] = [starEnd + 1, starEnd + 1, star + 1];
    else return false;
  }
  return parts.slice(partAt).every((part) => part === "any");
}

function partsOf(pattern: string): readonly Part[] {
  const found = pattern.matchAll(/\\(.)|(\*)|(\?)|\[(\^?)([^\]]{0,200})\]|(.)/gs);
  return [...found].map(([, escaped, star, single, negation, set, plain]): Part => {
    if (star !== undefined) return "any";
    if (single !== undefined) return () => true;
    if (set === undefined) return (character) => character === (escaped ?? plain);
    return (character) => isIn(set, character) === (negation === "");
  });
}

function isIn(set: string, character: string): boolean {
  return [...set.matchAll(/(.)-(.)|(.)/gs)].some(([, from = "", to = "", single]) =>
    single === undefined ? from <= character && character <= to : single === character,
  );
}
