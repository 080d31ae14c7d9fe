/** Builds dist/: a bundle, a source map and a V8 code cache per program, the web UI, the SBOM and the licence file. */
import { execFileSync } from "node:child_process";
import { copyFile, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { buildPage } from "./build-page.mjs";
import { bundlePrograms } from "./bundle.mjs";
import { bundledComponents } from "./sbom/components.mjs";
import { cycloneDx, SBOM_FILE } from "./sbom/cyclonedx.mjs";
import { licenceFile } from "./sbom/licences.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Main source file by program name. */
export const PROGRAMS = {
  duckctl: "cli/program.ts",
  "duck-agent": "bin/src/agent-program.ts",
  "duck-coordinator": "bin/src/coordinator-program.ts",
  // Internal helper programs, which operators do not start.
  "duck-trigger-keeper": "common/triggers/keeper-program.ts",
  "duck-stream-worker": "coordinator/fleet/workers/worker-program.ts",
  "duck-config-parser": "common/config/parse-program.ts",
  "duck-redis-backup": "modules/redis/backup/backup-program.ts",
  "duck-module": "common/extension/module-program.ts",
};

/**
 * Builds into a fresh folder and swaps it in, so that a failed build leaves the last good one.
 * @param {object} [options]
 * @param {string} [options.outdir] Default: dist/.
 * @param {readonly import("esbuild").Plugin[]} [options.plugins]
 * @param {boolean} [options.hasCodeCache] Default: true. Writing the caches costs as much as about five uncached starts.
 */
export async function buildPrograms({ outdir = join(root, "dist"), plugins = [], hasCodeCache = true } = {}) {
  const fresh = `${outdir}.${process.pid}`;
  try {
    const results = [
      await bundlePrograms({ root, programs: PROGRAMS, outdir: join(fresh, "bundles"), plugins }),
      await buildPage(join(fresh, "web")),
    ];
    await writeEntryFiles(fresh);
    // Only tests patch the programs, and their builds are not distributed.
    if (plugins.length === 0) await writeNotices(fresh, results);
    // The file contains only types, so it is a valid declaration file.
    await copyFile(join(root, "common/extension/api.ts"), join(fresh, "extension.d.ts"));
    if (hasCodeCache)
      execFileSync(process.execPath, [join(root, "bin/write-code-cache.js"), fresh], {
        stdio: ["ignore", 2, 2],
      });
    await rm(outdir, { recursive: true, force: true });
    await rename(fresh, outdir);
  } finally {
    await rm(fresh, { recursive: true, force: true });
  }
}

/** @param {string} dist @param {readonly { metafile: import("esbuild").Metafile }[]} results */
async function writeNotices(dist, results) {
  const metafiles = results.map(({ metafile }) => metafile);
  const components = bundledComponents(root, metafiles);
  const manifest = JSON.parse(await readFile(join(root, "package.json"), "utf8"));
  await writeFile(join(dist, SBOM_FILE), cycloneDx(manifest, components));
  await writeFile(join(dist, "licences.txt"), licenceFile(components));
}

/**
 * dist/NAME.js runs a bundle. Programs start each other through these files.
 * @param {string} dist
 */
async function writeEntryFiles(dist) {
  for (const program of Object.keys(PROGRAMS)) {
    const code = `import { createRequire } from "node:module";\n\ncreateRequire(import.meta.url)("../bin/start.js").start("${program}");\n`;
    await writeFile(join(dist, `${program}.js`), code);
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await buildPrograms();
