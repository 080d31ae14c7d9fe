import { blocksOf } from "./markdown.js";

/** Every command of a page, once for each host that its block names, in order. A here-document belongs to its command. */
export function hostSteps(page: string): readonly { readonly host: string; readonly command: string }[] {
  return blocksOf(page).flatMap(({ lines: [place = "", ...lines], lineNumber }) => {
    const hosts = place.startsWith("# on ") ? place.match(/\bc\d\b/g) : null;
    if (hosts === null) throw new Error(`The block at line ${lineNumber} does not name its hosts`);
    const commands = lines.join("\n").match(/^.*<< END\n[^]*?\nEND$|^.+$/gm) ?? [];
    return hosts.flatMap((host) => commands.map((command) => ({ host, command })));
  });
}
