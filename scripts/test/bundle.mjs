/** Compiles all tests once. Compiling the tree in each test process would take longer than most tests do. */
import { build } from "esbuild";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { pathToFileURL } from "node:url";

import { COLLECT_URL, ROOT } from "./parts.mjs";

/** These packages have many files, so they load much faster from a bundle. Others may depend on their location. */
const BUNDLED = /^(@bufbuild\/protobuf|diff|fastify|nodemailer|prom-client|undici|yaml|zod)$/;
const REQUIRE = `import { createRequire as __createRequire } from "node:module";
const require = __createRequire(import.meta.url), __filename = "";`;

/** @param {{ files: readonly string[], outdir: string }} options */
export async function bundleTests({ files, outdir }) {
  const programs = readdirSync(join(ROOT, "test", "support")).filter((name) => name.endsWith("-program.ts"));
  const { dependencies, devDependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  // Without this file, Node first tries to compile every module as CommonJS.
  writeFileSync(join(outdir, "package.json"), '{ "type": "module" }');
  await build({
    absWorkingDir: ROOT,
    entryPoints: [
      ...files,
      "test/support/processes.ts",
      "common/net/http2-workarounds.ts",
      ...programs.map((name) => `test/support/${name}`),
    ],
    outdir,
    outbase: ROOT,
    bundle: true,
    splitting: true,
    external: Object.keys({ ...dependencies, ...devDependencies }).filter((name) => !BUNDLED.test(name)),
    banner: { js: REQUIRE },
    platform: "node",
    format: "esm",
    target: "node20.19",
    sourcemap: true,
    sourcesContent: false,
    logLevel: "warning",
    plugins: [
      { name: "locations", setup: keepLocations },
      {
        name: "collect",
        setup: (plugin) =>
          plugin.onResolve({ filter: /^node:test$/ }, () => ({ path: COLLECT_URL, external: true })),
      },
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
    const isTest = /^test\/|\.test\.ts$/.test(file);
    const location = pathToFileURL(isTest ? path : join(ROOT, "dist", "program.js")).href;
    const contents = readFileSync(path, "utf8").replaceAll("import.meta.url", JSON.stringify(location));
    return { contents, loader: "ts" };
  });
}
