import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { SBOM_FILE, withNode } from "../sbom/cyclonedx.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The SBOM of the executable: the contents of dist/, and the running Node. */
export function executableSbom(): string {
  return withNode(readFileSync(join(ROOT, "dist", SBOM_FILE), "utf8"), process.versions);
}

/** Our licence, followed by those of everything that the executable contains. */
export function executableLicences(): string {
  return [
    "clusterduck <https://github.com/kakserpom/clusterduck>: LGPL-3.0-or-later",
    ...["LICENSE", "COPYING", "dist/licences.txt"].map((file) => readFileSync(join(ROOT, file), "utf8")),
    nodeLicence(process.execPath),
  ].join(`\n\n${"=".repeat(80)}\n\n`);
}

/** Looks only in the binary's own prefix, because another Node installation contains other libraries. */
export function nodeLicence(binary: string): string {
  const text = ["../LICENSE", "../share/doc/nodejs/LICENSE"]
    .map((path) => join(dirname(binary), path))
    .filter(existsSync)
    .map((file) => readFileSync(file, "utf8"))
    .find((each) => each.startsWith("Node.js is licensed"));
  if (text === undefined)
    throw new Error(`Cannot find the licence of ${binary}: use Node from nodejs.org or nodesource.com`);
  return text;
}
