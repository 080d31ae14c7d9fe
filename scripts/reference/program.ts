/** `npm run reference`: rewrites the generated parts of the pages in docs/reference/. */
import { writeFileSync } from "node:fs";

import { stalePages } from "./pages.js";

for (const { path, freshText } of stalePages(new URL("../../docs/reference/", import.meta.url))) {
  writeFileSync(path, freshText);
  process.stdout.write(`Wrote ${path}\n`);
}
