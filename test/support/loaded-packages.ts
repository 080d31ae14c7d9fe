import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { PROGRAMS } from "../../scripts/build.mjs";
import { bundlePrograms } from "../../scripts/bundle.mjs";
import { temporaryFolder } from "./at-end.js";

/**
 * Bundles a program. The returned function lists the packages that are initialized with a source file. Those behind
 * `import()` are initialized on first use.
 */
export async function loadedPackages(t: TestContext, program: keyof typeof PROGRAMS) {
  const { metafile } = await bundlePrograms({
    root: fileURLToPath(new URL("../..", import.meta.url)),
    programs: { [program]: PROGRAMS[program] },
    outdir: await temporaryFolder(t),
    plugins: [],
  });
  const bundle = Object.values(metafile.outputs).find(({ entryPoint }) => entryPoint !== undefined);
  return (source: string): readonly string[] => {
    assert.ok(bundle !== undefined && source in metafile.inputs, `${source} is not part of ${program}`);
    const loaded = new Set([source]);
    for (const path of loaded) {
      for (const { path: next, kind } of metafile.inputs[path]?.imports ?? [])
        if (kind !== "dynamic-import") loaded.add(next);
    }
    const inputs = [...loaded].filter((input) => (bundle.inputs[input]?.bytesInOutput ?? 0) > 0);
    const packages = inputs.flatMap((input) => /node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(input)?.[1] ?? []);
    return [...new Set(packages)].sort();
  };
}
