/** duckctl is typed by people, and called by their shell at every Tab: it loads what a command needs, and no more. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { cachedDataVersionTag } from "node:v8";
import type { Metafile, Plugin } from "esbuild";

import { VERSION } from "../common/version.js";
import { buildPrograms } from "../scripts/build.mjs";
import { temporaryFolder } from "../test/support/at-end.js";

test("version, help and completion load no protobuf, and what asks a coordinator little more", async (t) => {
  const metafiles: Metafile[] = [];
  const keepMetafile: Plugin = {
    name: "keep-metafile",
    setup(build) {
      build.initialOptions.metafile = true;
      build.onEnd(({ metafile }) => void (metafile !== undefined && metafiles.push(metafile)));
    },
  };
  await buildPrograms({ outdir: join(await temporaryFolder(t), "dist"), plugins: [keepMetafile] });

  const packagesOf = (source: string): readonly string[] => packagesLoadedBy(source, metafiles);

  assert.deepEqual(packagesOf("cli/program.ts"), ["commander", "parse-duration"]);
  assert.deepEqual(packagesOf("cli/commands/asking.ts"), [
    "@bufbuild/protobuf",
    "commander",
    "ipaddr.js",
    "parse-duration",
  ]);
  assert.deepEqual(packagesOf("cli/open-session.ts"), [
    "@bufbuild/protobuf",
    "commander",
    "ipaddr.js",
    "parse-duration",
    "ulid",
  ]);
});

test("duckctl starts under V8's own flags: under others Node's built-in modules are compiled anew, for 30 ms", async (t) => {
  const root = fileURLToPath(new URL("..", import.meta.url));
  const folder = await temporaryFolder(t);
  await buildPrograms({ outdir: join(folder, "dist") });
  for (const each of ["bin", "package.json"])
    await cp(join(root, each), join(folder, each), { recursive: true });
  const tellFlags = `import v8 from "node:v8"; process.on("exit", () => console.log(v8.cachedDataVersionTag()));`;

  const { stdout } = spawnSync(
    process.execPath,
    ["--import", `data:text/javascript,${tellFlags}`, join(folder, "bin", "duckctl.js"), "version"],
    { encoding: "utf8", env: {} },
  );

  assert.equal(stdout.replace(/ \(commit \S+\)/, ""), `${VERSION}\n${cachedDataVersionTag()}\n`);
});

/** What a file of the bundle brings with it at once; what it imports later does not count. */
function packagesLoadedBy(source: string, metafiles: readonly Metafile[]): readonly string[] {
  const outputs = new Map(metafiles.flatMap(({ outputs }) => Object.entries(outputs)));
  const first = [...outputs].find(([, { entryPoint }]) => entryPoint === source);
  assert.ok(first !== undefined, `${source} is no file of its own`);
  const loaded = new Set([first[0]]);
  for (const path of loaded) {
    for (const { path: next, kind } of outputs.get(path)?.imports ?? [])
      if (kind === "import-statement" && outputs.has(next)) loaded.add(next);
  }
  const inputs = [...loaded].flatMap((path) =>
    Object.entries(outputs.get(path)?.inputs ?? {}).flatMap(([input, { bytesInOutput }]) =>
      bytesInOutput > 0 ? [input] : [],
    ),
  );
  const packages = inputs.flatMap((input) => /node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(input)?.[1] ?? []);
  return [...new Set(packages)].sort();
}
