const SERVER_LINES = /^[ \t]*server[ \t].*\n/gm;

/**
 * Returns `text` with the `server` lines of `wanted`, in the blocks that both contain. For HAProxy and nginx files.
 * @param block Matches the whole lines of one backend or upstream; the first group is its name.
 */
export function replaceServerLines(text: string, wanted: string, block: RegExp): string {
  const serversByBlock = new Map(
    [...wanted.matchAll(block)].map(([section, name = ""]) => [name, section.match(SERVER_LINES)?.join("")]),
  );
  return text.replaceAll(block, (section: string, name: string) => {
    let unplacedLines = serversByBlock.get(name);
    if (unplacedLines === undefined) return section;
    // All servers go where the first one was, because nginx requires some directives before them and others after.
    return section.replaceAll(SERVER_LINES, () => {
      const replacement = unplacedLines ?? "";
      unplacedLines = "";
      return replacement;
    });
  });
}
