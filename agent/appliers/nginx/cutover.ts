/** Finds the updates whose reload must not wait, because nginx uses no server that is still in rotation. Pure. */
import { readBundleBlocks } from "../file/disk/marker-block.js";
import { UPSTREAM } from "./skip/upstream-text.js";

/** The addresses that get traffic, by upstream. */
export type Rotations = ReadonlyMap<string, ReadonlySet<string>>;

const ENABLED_SERVER = /^\s*server ([^ ;]+)(?=[ ;])(?![^;]* down\b)/;

/** @param rendered The text of a bundle, in any mode. */
export function rotationsOf(rendered: string): Rotations {
  const upstreams = new Map(readBundleBlocks(rendered));
  for (const [block, name = ""] of rendered.matchAll(UPSTREAM)) upstreams.set(name, block.split("\n"));
  return new Map(
    [...upstreams].map(([name, lines]) => [
      name,
      new Set(lines.flatMap((line) => ENABLED_SERVER.exec(line)?.[1] ?? [])),
    ]),
  );
}

export function isCutover(loaded: Rotations, wanted: Rotations): boolean {
  return [...loaded].some(([name, used]) => {
    const servers = [...(wanted.get(name) ?? [])];
    return servers.length > 0 && !servers.some((addr) => used.has(addr));
  });
}
