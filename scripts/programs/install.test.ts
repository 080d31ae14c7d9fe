import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { temporaryFolder } from "../../test/support/at-end.js";

const INSTALL = `
import { installAdvice } from "./scripts/programs/index.mjs";
import { installPrograms } from "./scripts/programs/install.mjs";
await installPrograms([process.env.PROGRAM ?? "consul"]);
console.log(installAdvice(true));`;
const WRITES_CONSUL = `while [ "$1" != --prefix ]; do shift; done
command -p mkdir -p "$2/bin"; : > "$2/bin/consul"`;
const LACKS_CONSUL = /^Missing programs:.* consul,/;

/** A copy of the installer with an empty cache. Its PATH has only a `micromamba` that runs this script, and `commands`. */
async function createInstaller(t: TestContext, script: string, commands: readonly string[] = []) {
  const cwd = join(await temporaryFolder(t), "my clone");
  const PATH = join(cwd, "path");
  cpSync(new URL(".", import.meta.url), join(cwd, "scripts/programs"), { recursive: true });
  mkdirSync(PATH);
  writeFileSync(join(cwd, "calls"), "");
  writeFileSync(join(PATH, "micromamba"), `#!/bin/sh\necho >> calls\n${script}\n`, { mode: 0o755 });
  for (const command of commands) writeFileSync(join(PATH, command), "", { mode: 0o755 });
  return (env: NodeJS.ProcessEnv = {}) => {
    const args = ["--input-type=module", "--eval", INSTALL];
    const { status, stdout, stderr } = spawnSync(process.execPath, args, {
      cwd,
      env: { PATH, ...env },
      encoding: "utf8",
    });
    assert.equal(status, 0, stderr);
    return { advice: stdout, log: stderr, calls: readFileSync(join(cwd, "calls")).length };
  };
}

test("a missing program is installed once, and not at all with DUCK_TESTS_INSTALL=0", async (t) => {
  const install = await createInstaller(t, WRITES_CONSUL);

  const [off, first, second] = [install({ DUCK_TESTS_INSTALL: "0" }), install(), install()];

  assert.deepEqual([off.calls, first.calls, second.calls], [0, 1, 1]);
  assert.match(off.advice, LACKS_CONSUL);
  assert.doesNotMatch(first.advice, LACKS_CONSUL);
});

test("a failed installation is reported, is not used, and is retried on request", async (t) => {
  const install = await createInstaller(t, `${WRITES_CONSUL}; echo no network >&2; exit 1`);

  const [first, second, requested] = [install(), install(), install({ DUCK_TESTS_INSTALL: "1" })];

  assert.deepEqual([first.calls, second.calls, requested.calls], [1, 1, 2]);
  assert.match(first.log, /Cannot install consul: micromamba failed\n +no network/);
  assert.match(second.advice, LACKS_CONSUL);
  assert.match(second.advice, /DUCK_TESTS_INSTALL=1 npm test -- --all +# for .* consul,/);
});

test("on Debian, the advice is the installer that leaves services off", async (t) => {
  const install = await createInstaller(t, "", ["apt-get", "dpkg-deb"]);

  assert.match(install({ DUCK_TESTS_INSTALL: "0" }).advice, /apt-install\.mjs .*patroni/);
});

test("Podman is installed again if its runtime does not start", async (t) => {
  const writesRunc = `echo '#!/bin/sh\nexit $RUNC_EXIT' > "$2/bin/runc"; command -p chmod +x "$2/bin/runc"`;
  const install = await createInstaller(t, `${WRITES_CONSUL.replace("consul", "podman")}; ${writesRunc}`);

  const calls = ["0", "0", "127"].map((RUNC_EXIT) => install({ PROGRAM: "podman", RUNC_EXIT }).calls);

  assert.deepEqual(calls, [1, 1, 2]);
});
