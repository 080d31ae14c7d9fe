/** Finds the updates whose reload must not wait, because nginx uses no server that is still in rotation. Pure. */
import { readBundleBlocks } from "../file/disk/marker-block.js";
import { UPSTREAM, withoutSkipMarks } from "./skip/upstream-text.js";

const ENABLED_SERVER = /^\s*server ([^ ;]+)(?=[ ;])(?![^;]* down\b)/;

/** The addresses in rotation, by upstream or marker block. */
function rotationsOf(text: string): ReadonlyMap<string, ReadonlySet<string>> {
  const rendered = withoutSkipMarks(text);
  const upstreams = new Map(readBundleBlocks(rendered));
  for (const [block, name = ""] of rendered.matchAll(UPSTREAM)) upstreams.set(name, block.split("\n"));
  return new Map(
    [...upstreams].map(([name, lines]) => [
      name,
      new Set(lines.flatMap((line) => ENABLED_SERVER.exec(line)?.[1] ?? [])),
    ]),
  );
}

export function isCutover(loadedText: string, wantedText: string): boolean {
  const wanted = rotationsOf(wantedText);
  return [...rotationsOf(loadedText)].some(([name, used]) => {
    const servers = [...(wanted.get(name) ?? [])];
    return servers.length > 0 && !servers.some((addr) => used.has(addr));
  });
}
