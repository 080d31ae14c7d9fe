/** duckctl runs interactively and on every Tab completion, so it must load only what a command needs. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { VERSION } from "../common/version.js";
import { buildPrograms } from "../scripts/build.mjs";
import { temporaryFolder } from "../test/support/at-end.js";
import { longTest } from "../test/support/effort.js";
import { loadedPackages } from "../test/support/loaded-packages.js";

longTest(
  "version, help and completion load no protobuf, and commands that call a coordinator load few packages",
  async (t) => {
    const packagesOf = await loadedPackages(t, "duckctl");

    assert.deepEqual(packagesOf("cli/program.ts"), ["commander", "parse-duration"]);
    assert.deepEqual(packagesOf("cli/commands/online-commands.ts"), [
      "@bufbuild/protobuf",
      "commander",
      "ipaddr.js",
      "parse-duration",
    ]);
    assert.deepEqual(packagesOf("cli/client/open-session.ts"), [
      "@bufbuild/protobuf",
      "commander",
      "ipaddr.js",
      "parse-duration",
      "ulid",
    ]);
  },
);

longTest(
  "duckctl starts with V8's default flags, because other flags recompile Node's built-in modules (30 ms)",
  async (t) => {
    const root = fileURLToPath(new URL("..", import.meta.url));
    const folder = await temporaryFolder(t);
    await buildPrograms({ outdir: join(folder, "dist"), hasCodeCache: false });
    for (const each of ["bin", "package.json"])
      await cp(join(root, each), join(folder, each), { recursive: true });
    const printFlags = `import v8 from "node:v8"; process.on("exit", () => console.log(v8.cachedDataVersionTag()));`;

    const { stdout } = spawnSync(
      process.execPath,
      ["--import", `data:text/javascript,${printFlags}`, join(folder, "bin", "duckctl.js"), "version"],
      { encoding: "utf8", env: {} },
    );

    // Other tests change the flags of this process.
    const defaults = spawnSync(process.execPath, ["-p", "v8.cachedDataVersionTag()"], {
      encoding: "utf8",
      env: {},
    });
    assert.equal(stdout.replace(/ \(commit \S+\)/, ""), `${VERSION}\n${defaults.stdout}`);
  },
);
