/**
 * The beginning of a text that somebody else has written: more of it would only cost. A copy, as a mere part of a text would keep
 * all of it in memory.
 */
export function shortened(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  return `${Buffer.from(text.slice(0, charsMax - 1)).toString()}…`;
}
