import { basename, join } from "node:path";
import { build } from "esbuild";
import { THIS_BUILD } from "./figures.js";

/**
 * Bundles a program like the production build, and returns the bundle's path. Running it through tsx would add the
 * overhead of the name helpers that tsx wraps around every function.
 */
export async function bundleProgram(source: string, { name, checkout } = THIS_BUILD): Promise<string> {
  const outfile = join(
    THIS_BUILD.checkout,
    "node_modules",
    ".cache",
    "clusterduck-bench",
    `${name}-${basename(source, ".ts")}.mjs`,
  );
  await build({
    absWorkingDir: checkout,
    entryPoints: [source],
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    target: "node20",
    packages: "external",
    logLevel: "warning",
  });
  return outfile;
}
