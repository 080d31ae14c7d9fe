import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { VERSION } from "../version.js";
import type { ApiVersion } from "./api.js";

/** The newest that this program speaks. */
const API_VERSION: ApiVersion = 1;

/**
 * Loads a file, or the npm package in a folder.
 * @throws Error that says what would work.
 */
export async function loadModule(path: string): Promise<Readonly<Record<string, unknown>>> {
  const isFolder = (await stat(path)).isDirectory();
  const file = isFolder ? join(path, await entryOf(path)) : path;
  const exported = (await import(pathToFileURL(file).href)) as Readonly<Record<string, unknown>>;
  const { apiVersion } = exported;
  if (typeof apiVersion !== "number")
    throw new Error("it does not declare an API version: add `export const apiVersion = 1`");
  if (apiVersion > API_VERSION)
    throw new Error(
      `it requires extension API version ${apiVersion}, but clusterduck ${VERSION} supports version ${API_VERSION}: upgrade clusterduck, or use an older version of the module`,
    );
  return exported;
}

/** The file that a package is imported by. */
async function entryOf(folder: string): Promise<string> {
  const manifest = JSON.parse(await readFile(join(folder, "package.json"), "utf8")) as {
    readonly exports?: unknown;
    readonly main?: string;
  };
  return chosen(manifest.exports) ?? manifest.main ?? "index.js";
}

const CONDITIONS = ["import", "node", "module-sync", "default"];

/** Of `exports`: a file, conditions with a file each, or either of them below ".". */
function chosen(exports: unknown): string | undefined {
  if (typeof exports === "string") return exports;
  if (typeof exports !== "object" || exports === null) return undefined;
  if ("." in exports) return chosen(exports["."]);
  const found = Object.entries(exports).find(([condition]) => CONDITIONS.includes(condition));
  return chosen(found?.[1]);
}
