import { cp, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import type { Plugin } from "esbuild";

import { buildPrograms } from "../../scripts/build.mjs";
import { atEnd } from "./at-end.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Builds the programs with an esbuild plugin that patches them. Returns a folder with the layout of the package:
 * `bin/duck-coordinator.js` and so on.
 */
export async function buildPatchedPrograms(
  context: Pick<TestContext, "after">,
  plugin: Plugin,
): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "duck-changed-"));
  atEnd(context, () => rm(folder, { recursive: true, force: true, maxRetries: 10 }));
  await buildPrograms({ outdir: join(folder, "dist"), plugins: [plugin], hasCodeCache: false });
  await cp(join(ROOT, "bin"), join(folder, "bin"), { recursive: true });
  await cp(join(ROOT, "package.json"), join(folder, "package.json"));
  await symlink(join(ROOT, "node_modules"), join(folder, "node_modules"));
  return folder;
}
