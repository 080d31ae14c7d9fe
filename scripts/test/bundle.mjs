/** Compiles all tests once. Compiling the tree in each test process would take longer than most tests do. */
import { build } from "esbuild";
import { readFileSync, readdirSync } from "node:fs";
import { join, relative } from "node:path";
import { pathToFileURL } from "node:url";

import { ROOT } from "./parts.mjs";

/** Replaces `node:test` in files that are left out, so that their tests are counted as skipped. */
const SKIPPING_RUNNER = `
import { test as register } from "node:test";
export const test = (name) => register(name, { skip: "needs --all" });
export const describe = (...args) => args.at(-1)();`;

/** @param {{ files: readonly string[], skippedFiles: readonly string[], outdir: string }} options */
export async function bundleTests({ files, skippedFiles, outdir }) {
  const programs = readdirSync(join(ROOT, "test", "support")).filter((name) => name.endsWith("-program.ts"));
  await build({
    absWorkingDir: ROOT,
    entryPoints: [
      ...files,
      ...skippedFiles,
      "test/support/processes.ts",
      "common/net/http2-handles.ts",
      ...programs.map((name) => `test/support/${name}`),
    ],
    outdir,
    outbase: ROOT,
    bundle: true,
    splitting: true,
    packages: "external",
    platform: "node",
    format: "esm",
    target: "node20.19",
    sourcemap: true,
    sourcesContent: false,
    logLevel: "warning",
    plugins: [
      { name: "locations", setup: keepLocations },
      { name: "skip", setup: (plugin) => skipTestsOf(skippedFiles, plugin) },
    ],
  });
}

/**
 * Tests find their files relative to their source, and the product finds its programs in dist/.
 * @param {import("esbuild").PluginBuild} plugin
 */
function keepLocations(plugin) {
  plugin.onResolve({ filter: /\/scripts\/[\w/-]+\.mjs$/ }, ({ path, resolveDir }) => ({
    path: pathToFileURL(join(resolveDir, path)).href,
    external: true,
  }));
  plugin.onLoad({ filter: /\.ts$/ }, ({ path }) => {
    const file = relative(ROOT, path);
    if (file.startsWith("node_modules")) return undefined;
    const isTest = /^(test|bench)\/|\.test\.ts$/.test(file);
    const location = pathToFileURL(isTest ? path : join(ROOT, "dist", "program.js")).href;
    const contents = readFileSync(path, "utf8").replaceAll("import.meta.url", JSON.stringify(location));
    return { contents, loader: "ts" };
  });
}

/** @param {readonly string[]} files @param {import("esbuild").PluginBuild} plugin */
function skipTestsOf(files, plugin) {
  plugin.onResolve({ filter: /^node:test$/ }, ({ path, importer }) =>
    files.includes(relative(ROOT, importer)) ? { path, namespace: "skip" } : undefined,
  );
  plugin.onLoad({ filter: /^/, namespace: "skip" }, () => ({ contents: SKIPPING_RUNNER }));
}
