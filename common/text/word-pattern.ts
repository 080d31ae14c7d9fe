/** The source of a regular expression that matches any of `texts` literally, the longest first. */
function anyOfPattern(texts: Iterable<string>): string {
  const escaped = [...texts]
    .sort((left, right) => right.length - left.length)
    .map((text) => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  return escaped.length === 0 ? "(?!)" : `(?:${escaped.join("|")})`;
}

/** Like `anyOfPattern`, but not within a longer run of letters and digits. */
export function anyWordPattern(words: Iterable<string>): string {
  return `(?<![A-Za-z\\d])${anyOfPattern(words)}(?![A-Za-z\\d])`;
}
