/** Simulates an older release by building the current sources with another version and feature level. */
import { readFile } from "node:fs/promises";
import type { TestContext } from "node:test";
import type { Plugin } from "esbuild";

import { buildPatchedPrograms } from "./patched-programs.js";

/** Returns the folder with the programs: see `buildPatchedPrograms`. */
export async function olderPrograms(
  context: TestContext,
  { version, featureLevel }: { readonly version: string; readonly featureLevel: number },
): Promise<string> {
  const plugin: Plugin = {
    name: "older",
    setup: (build) => {
      build.onLoad({ filter: /coordinator\/state\/features\.ts$/ }, ({ path }) =>
        patchSource(path, /(export const FEATURE_LEVEL: number = )\d+;/, `$1${featureLevel};`),
      );
      build.onLoad({ filter: /common\/version\.ts$/ }, ({ path }) =>
        patchSource(path, /(export const VERSION: string = )[^;]+;/, `$1${JSON.stringify(version)};`),
      );
    },
  };
  return buildPatchedPrograms(context, plugin);
}

async function patchSource(
  path: string,
  pattern: RegExp,
  replacement: string,
): Promise<{ contents: string; loader: "ts" }> {
  const source = await readFile(path, "utf8");
  if (!pattern.test(source)) throw new Error(`${path} has nothing like ${String(pattern)}`);
  return { contents: source.replace(pattern, replacement), loader: "ts" };
}
