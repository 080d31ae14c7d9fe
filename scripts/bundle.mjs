/**
 * Bundles each program into one script that V8 can cache. Node 20 cannot cache ES modules.
 * A bundle evaluates to a function `(require, distFolder, importModule)`, which bin/bundle-format.js calls.
 */
import { build, transform } from "esbuild";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";

import { defineCommit } from "./commit.mjs";

/** Programs find each other, the web UI and examples/ relative to `import.meta.url`, which points into dist/. */
const PROLOGUE = `(function (require, __dirname, __load) { "use strict";
const __filename = __dirname + "/program.js", __url = require("node:url").pathToFileURL(__filename).href;
const exports = {}, module = { exports };`;

/**
 * @param {object} options
 * @param {string} options.root
 * @param {Readonly<Record<string, string>>} options.programs Main source file by program name.
 * @param {string} options.outdir
 * @param {readonly import("esbuild").Plugin[]} options.plugins
 */
export async function bundlePrograms({ root, programs, outdir, plugins }) {
  const mainFiles = Object.values(programs).map((source) => join(root, source));
  const result = await build({
    absWorkingDir: root,
    bundle: true,
    platform: "node",
    format: "cjs",
    target: "node20.19",
    // The source stays in memory. Names are kept, and lines are short enough for readable stack traces.
    minifySyntax: true,
    minifyWhitespace: true,
    lineLimit: 160,
    legalComments: "none",
    logLevel: "warning",
    entryPoints: programs,
    // Nothing is written there. It makes the paths in the source maps relative to the repository.
    outdir: root,
    // Only bin/map-trace.js reads the maps.
    sourcemap: "external",
    sourcesContent: false,
    define: { ...defineCommit(root), "import.meta.url": "__url" },
    // grpc-js loads it only for its channelz and ORCA services, whose .proto files are not in a bundle either.
    external: ["@grpc/proto-loader"],
    banner: { js: PROLOGUE },
    footer: { js: "})" },
    metafile: true,
    write: false,
    plugins: [...plugins, topLevelAwait(mainFiles)],
  });
  await mkdir(outdir, { recursive: true });
  for (const { path, text } of result.outputFiles)
    await writeFile(join(outdir, basename(path)), path.endsWith(".map") ? text : toScript(text));
  return result;
}

/**
 * These edits must not move code, because the source map already exists. Only `toAscii` does, inside the few
 * lines that it changes.
 * @param {string} text
 */
function toScript(text) {
  // The only `import()` that bundling leaves loads a user's module. A cached script cannot call it directly.
  return toAscii(withoutFileLabels(text)).replaceAll(/\bawait import\(/g, "await __load(");
}

/**
 * esbuild wraps each lazily initialized file in a method that is named after its path, for profilers. V8 would keep a
 * string and a hidden class for each of these names. The replacement keeps the length and the line breaks.
 * @param {string} text
 */
function withoutFileLabels(text) {
  return text.replaceAll(
    /(\b(?:__esm|__commonJS)\(\s*\{\s*)("[^"]+")(?=\s*\()/g,
    (_, call, label) => call + label.replaceAll(/./g, " ").replace(/ {4}/, "init"),
  );
}

/**
 * esbuild escapes non-ASCII characters everywhere except in regular expressions.
 * @param {string} text
 */
function toAscii(text) {
  return text.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Wraps the body of each main file in an async function, because a script has no top-level `await`.
 * @param {readonly string[]} mainFiles
 * @returns {import("esbuild").Plugin}
 */
function topLevelAwait(mainFiles) {
  return {
    name: "top-level-await",
    setup(building) {
      building.onLoad({ filter: /program\.ts$/ }, async ({ path }) => {
        if (!mainFiles.includes(path)) return undefined;
        const { code } = await transform(await readFile(path, "utf8"), {
          loader: "ts",
          sourcemap: "inline",
          sourcefile: path,
        });
        const [imports = ""] = /^(\n?import [^;]*;)*/.exec(code) ?? [];
        // Node exits with code 13 when a top-level `await` can never settle.
        const opening = `const exitUnsettled = () => process.exit(process.exitCode ?? 13); process.once("beforeExit", exitUnsettled); void (async () => {`;
        const closing = `})().then(() => process.off("beforeExit", exitUnsettled));`;
        // The opening shares the line of the last import, so that the inline source map stays correct.
        const contents = imports + opening + code.slice(imports.length) + closing;
        return { contents, loader: "js" };
      });
    },
  };
}
