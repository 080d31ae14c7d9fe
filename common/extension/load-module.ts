import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { VERSION } from "../version.js";
import type { ApiVersion } from "./api.js";

/** The newest extension API version that this program supports. */
const API_VERSION: ApiVersion = 1;

/** Imports an extension module from a file or an npm package directory, and checks its API version. */
export async function loadModule(path: string): Promise<Readonly<Record<string, unknown>>> {
  const isFolder = (await stat(path)).isDirectory();
  const file = isFolder ? join(path, await entryOf(path)) : path;
  const namespace = (await import(pathToFileURL(file).href)) as { readonly default?: object };
  // Node.js finds only some of a CommonJS module's exports by name. The default export has all.
  const exported: Readonly<Record<string, unknown>> = { ...namespace.default, ...namespace };
  const { apiVersion } = exported;
  if (typeof apiVersion !== "number")
    throw new Error("it does not declare an API version: add `export const apiVersion = 1`");
  if (apiVersion > API_VERSION)
    throw new Error(
      `it requires extension API version ${apiVersion}, but clusterduck ${VERSION} supports version ${API_VERSION}: upgrade clusterduck, or use an older version of the module`,
    );
  return exported;
}

/** The package's entry point, relative to its directory. */
async function entryOf(folder: string): Promise<string> {
  const manifest = JSON.parse(await readFile(join(folder, "package.json"), "utf8")) as {
    readonly exports?: unknown;
    readonly main?: string;
  };
  return resolveExports(manifest.exports) ?? manifest.main ?? "index.js";
}

const CONDITIONS = ["import", "node", "module-sync", "default"];

/** Resolves the `exports` of a package.json: a path or a map of conditions, optionally under ".". */
function resolveExports(exports: unknown): string | undefined {
  if (typeof exports === "string") return exports;
  if (typeof exports !== "object" || exports === null) return undefined;
  if ("." in exports) return resolveExports(exports["."]);
  const match = Object.entries(exports).find(([condition]) => CONDITIONS.includes(condition));
  return resolveExports(match?.[1]);
}
