type Part = "any" | ((character: string) => boolean);

/** Longer patterns never match. Channel and cluster names are short. */
const PATTERN_MAX = 200;

/** Matches Redis's glob-style patterns: `*`, `?`, `[…]`, and `\` to escape a character. */
export function matchesGlob(pattern: string, text: string): boolean {
  if (pattern.length > PATTERN_MAX) return false;
  const parts = partsOf(pattern);
  let [at, next] = [0, 0];
  // The last `*` and the end of its match so far. Backtracking never has to return to an earlier `*`.
  let [star, starEnd] = [-1, 0];
  while (at < text.length) {
    const part = parts[next];
    if (part === "any") [star, starEnd, next] = [next, at, next + 1];
    else if (part?.(text[at] ?? "") === true) [at, next] = [at + 1, next + 1];
    else if (star >= 0) [starEnd, at, next] = [starEnd + 1, starEnd + 1, star + 1];
    else return false;
  }
  return parts.slice(next).every((part) => part === "any");
}

function partsOf(pattern: string): readonly Part[] {
  const found = pattern.matchAll(/\\(.)|(\*)|(\?)|\[(\^?)([^\]]{0,200})\]|(.)/gs);
  return [...found].map(([, escaped, star, one, not, set, plain]): Part => {
    if (star !== undefined) return "any";
    if (one !== undefined) return () => true;
    if (set === undefined) return (character) => character === (escaped ?? plain);
    return (character) => isIn(set, character) === (not === "");
  });
}

function isIn(set: string, character: string): boolean {
  return [...set.matchAll(/(.)-(.)|(.)/gs)].some(([, from = "", to = "", one]) =>
    one === undefined ? from <= character && character <= to : one === character,
  );
}
