/** Lists of names for messages. Both forms are empty for an empty list. */

/** `a, b, c`. Names beyond the first `max` are counted: `a, b, c and 4 more`. */
export function commaList(names: readonly string[], max: number): string {
  const shown = names.slice(0, max).join(", ");
  return names.length > max ? `${shown} and ${names.length - max} more` : shown;
}

/** `a, b and c`, as part of a sentence. It has at most `max` items, including the count: `a, b and 5 more`. */
export function andList(names: readonly string[], max = 3): string {
  if (names.length > max) return commaList(names, max - 1);
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** The first three addresses, for a problem's message. */
export function listAddresses(nodes: readonly { readonly addr: string }[]): string {
  return commaList(
    nodes.map(({ addr }) => addr),
    3,
  );
}
