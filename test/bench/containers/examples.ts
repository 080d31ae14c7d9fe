import { readFileSync } from "node:fs";
import { join } from "node:path";

import { blocksOf } from "../../support/docs/markdown.js";
import { CHECKOUT } from "./lab.js";

/** The code blocks of one language in a how-to page. The blocks of a separate example have a label after the language. */
export function examples(page: string, language: string, label?: string): readonly string[] {
  return blocksOf(readFileSync(join(CHECKOUT, "docs/how-to", page), "utf8"))
    .filter((block) => block.language === language && block.words[0] === label)
    .map(({ lines }) => `${lines.join("\n")}\n`);
}
