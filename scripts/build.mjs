/**
 * Bundles the programs into dist/, with all that they use: hundreds of small files are what makes a daemon slow
 * to start.
 */
import { build } from "esbuild";
import { existsSync } from "node:fs";
import { copyFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { buildPage } from "./build-page.mjs";
import { defineCommit } from "./commit.mjs";
import { licencesOf } from "./licences.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

export const DAEMONS = {
  "duck-agent": "agent/program.ts",
  "duck-coordinator": "coordinator/program.ts",
  // Started by duck-coordinator, not by people.
  "duck-trigger-keeper": "triggers/keeper-program.ts",
  "duck-stream-worker": "coordinator/observe/workers/worker-program.ts",
  "duck-config-parser": "common/config/parse-program.ts",
  "duck-module": "common/extension/module-program.ts",
};

/**
 * By itself, for people wait for it: what programs share is cut into ever smaller files, and each of them takes a
 * millisecond or two to open.
 */
export const TOOL = { duckctl: "cli/program.ts" };

/** What CommonJS modules inside the bundles expect to find. */
const COMMONJS_NAMES = [
  'import { createRequire as __createRequire } from "node:module";',
  'import { fileURLToPath as __fileURLToPath } from "node:url";',
  "const require = __createRequire(import.meta.url);",
  "const __filename = __fileURLToPath(import.meta.url);",
  'const __dirname = __fileURLToPath(new URL(".", import.meta.url));',
].join("\n");

/**
 * Builds into a fresh folder and swaps it in, so that a failed build leaves the last good one.
 * @param {{ outdir?: string, plugins?: readonly import("esbuild").Plugin[] }} [options] Default: dist/, as the sources are.
 */
export async function buildPrograms({ outdir = join(root, "dist"), plugins = [] } = {}) {
  const fresh = `${outdir}.${process.pid}`;
  try {
    const made = [];
    for (const programs of [DAEMONS, TOOL]) made.push(await bundle(programs, fresh, plugins));
    made.push(await buildPage(join(fresh, "web")));
    const inputs = made.flatMap(({ metafile }) => Object.keys(metafile.inputs));
    await writeFile(join(fresh, "licences.txt"), await licencesOf(root, inputs));
    // Types alone, so it is a declaration as it stands.
    await copyFile(join(root, "common/extension/api.ts"), join(fresh, "extension.d.ts"));
    await rm(outdir, { recursive: true, force: true });
    await rename(fresh, outdir);
  } finally {
    await rm(fresh, { recursive: true, force: true });
  }
}

/**
 * @param {Readonly<Record<string, string>>} programs
 * @param {string} outdir
 * @param {readonly import("esbuild").Plugin[]} plugins
 */
async function bundle(programs, outdir, plugins) {
  const found = Object.entries(programs).filter(([, source]) => existsSync(join(root, source)));
  return build({
    absWorkingDir: root,
    entryPoints: Object.fromEntries(found),
    outdir,
    bundle: true,
    splitting: true,
    platform: "node",
    format: "esm",
    target: "node20.19",
    banner: { js: COMMONJS_NAMES },
    define: defineCommit(root),
    minifySyntax: true,
    legalComments: "none",
    logLevel: "warning",
    metafile: true,
    plugins: [...plugins],
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await buildPrograms();
