/**
 * Gives each wanted name to its first holder. A repeated or reserved name gets the suffix `-2`, `-3`, …
 * @param keyOf Names with the same key are the same name to the proxy.
 * @returns The names to use, in the order of `wanted`.
 */
export function uniqueNames(
  wanted: readonly string[],
  reserved: readonly string[],
  keyOf: (name: string) => string = (name) => name,
): readonly string[] {
  const given = new Set(reserved.map(keyOf));
  const requested = new Set(wanted.map(keyOf));
  const isTaken = (name: string): boolean => given.has(keyOf(name)) || requested.has(keyOf(name));
  return wanted.map((original) => {
    let name = original;
    if (given.has(keyOf(name))) for (let number = 2; isTaken(name); number++) name = `${original}-${number}`;
    given.add(keyOf(name));
    return name;
  });
}
