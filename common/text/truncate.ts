/** Limits the length of untrusted text. It copies, because a V8 substring retains the whole original. */
export function truncate(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  return `${Buffer.from(text.slice(0, charsMax - 1)).toString()}…`;
}
