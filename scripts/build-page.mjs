/** Bundles the web UI. Asset names contain a content hash, so browsers can cache them forever. */
import { build } from "esbuild";
import { readFile, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));

/** @param {string} outdir A folder used only for the web UI. */
export async function buildPage(outdir) {
  const built = await build({
    absWorkingDir: root,
    entryPoints: {
      program: "coordinator/web/program.tsx",
      style: "coordinator/web/style.css",
      icon: "coordinator/web/icon.svg",
    },
    outdir: join(outdir, "assets"),
    entryNames: "[name]-[hash]",
    assetNames: "[name]-[hash]",
    bundle: true,
    minify: true,
    format: "esm",
    target: ["chrome111", "firefox115", "safari16.4"],
    jsx: "automatic",
    jsxImportSource: "preact",
    tsconfigRaw: {},
    loader: { ".woff2": "file", ".svg": "copy" },
    legalComments: "none",
    logLevel: "warning",
    metafile: true,
  });
  let page = await readFile(join(root, "coordinator/web/index.html"), "utf8");
  for (const [path, { entryPoint }] of Object.entries(built.metafile.outputs)) {
    if (entryPoint === undefined) continue;
    const plain = basename(entryPoint).replace(/\.tsx$/, ".js");
    page = page.replace(`/assets/${plain}`, `/assets/${basename(path)}`);
  }
  await writeFile(join(outdir, "index.html"), page);
  return built;
}
