/**
 * Makes names unique. The first occurrence keeps its name; a repeated or reserved one gets the suffix `-2`, `-3`, …
 * @param keyOf Names with the same key are the same name to the proxy.
 * @returns The names to use, in the order of `wanted`.
 */
export function uniqueNames(
  wanted: readonly string[],
  reserved: readonly string[],
  keyOf: (name: string) => string = (name) => name,
): readonly string[] {
  const assigned = new Set(reserved.map(keyOf));
  const requested = new Set(wanted.map(keyOf));
  const isTaken = (name: string): boolean => assigned.has(keyOf(name)) || requested.has(keyOf(name));
  return wanted.map((original) => {
    let name = original;
    if (assigned.has(keyOf(name)))
      for (let number = 2; isTaken(name); number++) name = `${original}-${number}`;
    assigned.add(keyOf(name));
    return name;
  });
}
