/** Every agent that serves DNS gets these tags for every node, in one message. Listed in docs/reference/limits.md. */
const CHARS_MAX = 512;

/** The tags that can be part of a DNS name, in lower case. Those beyond the limit are left out. */
export function dnsTagsOf(tags: readonly string[]): readonly string[] {
  const names = tags.filter((tag) => tag.split(".").every((label) => /^[\w:-]{1,63}$/.test(label)));
  let chars = 0;
  return [...new Set(names.map((tag) => tag.toLowerCase()))].filter(
    (tag) => (chars += tag.length) <= CHARS_MAX,
  );
}
