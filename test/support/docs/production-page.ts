/** The commands of the production page. `npm run drills -- systemd` runs them. */
import { readFileSync } from "node:fs";

import { blocksOf } from "./markdown.js";

export const PRODUCTION_PAGE = readFileSync(
  new URL("../../../docs/redis/production.md", import.meta.url),
  "utf8",
);

/** Every command once for each host that its block names, in order. A here-document belongs to its command. */
export function productionSteps(): readonly { readonly host: string; readonly command: string }[] {
  return blocksOf(PRODUCTION_PAGE).flatMap(({ lines: [place = "", ...lines], lineNumber }) => {
    const hosts = place.startsWith("# on ") ? place.match(/\bc\d\b/g) : null;
    if (hosts === null) throw new Error(`The block at line ${lineNumber} does not name its hosts`);
    const commands = lines.join("\n").match(/^.*<< END\n[^]*?\nEND$|^.+$/gm) ?? [];
    return hosts.flatMap((host) => commands.map((command) => ({ host, command })));
  });
}
