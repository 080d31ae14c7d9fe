const SERVER_LINES = /^[ \t]*server[ \t].*\n/gm;

/**
 * The fallback after HAProxy or nginx rejects a file: puts the `server` lines of `wanted` into the last good file, so
 * that a bad option cannot block a failover. Only blocks that both files contain are changed.
 * @param block Matches the whole lines of one backend or upstream; the first group is its name.
 */
export function replaceServerLines(lastGood: string, wanted: string, block: RegExp): string {
  const serversByBlock = new Map(
    [...wanted.matchAll(block)].map(([section, name = ""]) => [name, section.match(SERVER_LINES)?.join("")]),
  );
  return lastGood.replaceAll(block, (section: string, name: string) => {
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
