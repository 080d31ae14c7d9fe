import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { compileFunction } from "node:vm";
import { build } from "esbuild";
import { longTest } from "../test/support/effort.js";
import { packPackages } from "./pack-packages.mjs";

longTest("a packed package is unpacked once, on first use, and its files stay in the metafile", async () => {
  const options = { bundle: true, platform: "node", format: "cjs" } as const;
  const contents = `import { RE2JS } from "re2js"; export const matches = (text) => RE2JS.compile("a+b").test(text);`;
  const { outputFiles, metafile } = await build({
    ...options,
    stdin: { contents },
    plugins: [packPackages(options)],
    metafile: true,
    write: false,
  });
  let unpacked = 0;
  const load = (name: string): unknown => {
    if (name === "node:zlib") unpacked += 1;
    return createRequire(import.meta.url)(name);
  };
  const bundle = { exports: { matches: (_text: string) => false } };

  compileFunction(outputFiles[0]?.text ?? "", ["module", "require", "__filename", "__dirname"])(bundle, load);

  assert.equal(unpacked, 0);
  assert.deepEqual(["aab", "b"].map(bundle.exports.matches), [true, false]);
  assert.equal(unpacked, 1);
  assert.match(JSON.stringify(metafile.outputs), /node_modules\/re2js\//);
});
