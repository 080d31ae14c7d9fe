import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { GENERATORS } from "./generators.js";

const PART = /^<!-- generated: (.+) -->\n[^]*?^<!-- end generated -->$/gm;

export type StalePage = { readonly path: string; readonly freshText: string };

/**
 * Returns the pages in `folder` whose generated parts differ from what the code gives.
 * Throws if a part has no generator, or a generator has no part.
 */
export function stalePages(folder: URL): readonly StalePage[] {
  const unused = new Set(Object.keys(GENERATORS));
  const stale = readdirSync(folder).flatMap((file) => {
    const path = fileURLToPath(new URL(file, folder));
    const text = readFileSync(path, "utf8");
    const freshText = text.replaceAll(PART, (_, name: string) => {
      const generate = GENERATORS[name];
      if (generate === undefined) throw new Error(`${path}: no generator is named "${name}"`);
      unused.delete(name);
      return `<!-- generated: ${name} -->\n\n${generate().trim()}\n\n<!-- end generated -->`;
    });
    return freshText === text ? [] : [{ path, freshText }];
  });
  if (unused.size > 0) throw new Error(`No reference page has a part named: ${[...unused].join(", ")}`);
  return stale;
}
