/** The tarball from `npm pack` is all that a host with Node needs, without this checkout's node_modules. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { temporaryFolder } from "../support/at-end.js";
import { assertNoticesInstalled, assertProgramsWork, offlineNpm } from "../support/npm-install.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

test("the programs and the web UI work after npm has installed the tarball", async (t) => {
  const folder = await temporaryFolder(t);
  const npm = await offlineNpm(t);
  const tarball = npm(ROOT, "pack", "--ignore-scripts", "--pack-destination", folder);

  npm(folder, "install", "--global", "--prefix", folder, join(folder, tarball));

  assertNoticesInstalled(folder);
  await assertProgramsWork(t, join(folder, "bin"));
  const [installed, built] = [join(folder, "bin/duckctl"), join(ROOT, "bin/duckctl.js")].map((program) =>
    execFileSync(program, ["version"], { encoding: "utf8" }),
  );
  assert.equal(installed, built);

  const cache = join(folder, "lib/node_modules/clusterduck/dist/bundles/duck-agent.cache");
  rmSync(cache);
  // Without the last flag, npm 12 skips the script.
  npm(folder, "rebuild", "--global", "--prefix", folder, "--dangerously-allow-all-scripts", "clusterduck");
  assert.ok(existsSync(cache), "npm rebuild writes the code cache");
});
