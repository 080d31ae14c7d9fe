/**
 * Matches logger names against a `DEBUG` value. Patterns are separated by commas or spaces, `*` is a wildcard, and a
 * leading `-` excludes and takes precedence. `health:*` also matches `health`. The root logger has the empty name,
 * which only `*` matches.
 */
export function debugSelector(text: string): (name: string) => boolean {
  const globs = text.split(/[\s,]+/).filter((glob) => glob !== "" && glob !== "-");
  const included = globs.filter((glob) => !glob.startsWith("-")).map(patternOf);
  const excluded = globs.filter((glob) => glob.startsWith("-")).map((glob) => patternOf(glob.slice(1)));
  return (name) =>
    included.some((pattern) => pattern.test(name)) && !excluded.some((pattern) => pattern.test(name));
}

function patternOf(glob: string): RegExp {
  const optionalTail = glob.endsWith(":*") ? "(:.*)?" : "";
  const head = optionalTail === "" ? glob : glob.slice(0, -2);
  const escaped = head.split("*").map((part) => part.replaceAll(/[.+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${escaped.join(".*")}${optionalTail}$`);
}
