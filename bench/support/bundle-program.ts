import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Bundles a program like the production build, and returns the bundle's path. Running it through tsx would add the
 * overhead of the name helpers that tsx wraps around every function.
 */
export async function bundleProgram(source: string): Promise<string> {
  const outfile = join(ROOT, "node_modules", ".cache", "clusterduck-bench", "program.mjs");
  await build({
    absWorkingDir: ROOT,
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
