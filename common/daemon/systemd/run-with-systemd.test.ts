import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { runWithSystemd } from "./run-with-systemd.js";

/** A fake systemctl that records its arguments and knows only the units in `folder`. */
function fakeSystemctl(t: TestContext): { readonly folder: string; readonly calls: () => string } {
  const folder = mkdtempSync(join(tmpdir(), "duck-systemd-"));
  const { PATH } = process.env;
  t.after(() => {
    process.env["PATH"] = PATH;
    rmSync(folder, { recursive: true });
  });
  const program = join(folder, "systemctl");
  writeFileSync(
    program,
    `#!/bin/sh\necho "$*" >> ${folder}/told\ntest "$1" != cat || test -f ${folder}/$2\n`,
  );
  chmodSync(program, 0o755);
  process.env["PATH"] = `${folder}:${PATH}`;
  return { folder, calls: () => readFileSync(join(folder, "told"), "utf8") };
}

test("a program path with spaces or systemd's special characters is quoted in the unit", async (t) => {
  const { folder } = fakeSystemctl(t);
  const { argv } = process;
  t.after(() => void (process.argv = argv));
  process.argv = [process.execPath, "/opt/my apps/100%/${x}/duck-agent.js"];

  await runWithSystemd("duck-agent", folder);

  const unit = readFileSync(join(folder, "duck-agent.service"), "utf8");
  for (const verb of ["run", "reload"])
    assert.ok(unit.includes(` "/opt/my apps/100%%/$\${x}/duck-agent.js" ${verb} `), unit);
});

test("a missing unit is installed once, with the path of the running program", async (t) => {
  const { folder, calls } = fakeSystemctl(t);

  await runWithSystemd("duck-agent", folder);

  const unit = readFileSync(join(folder, "duck-agent.service"), "utf8");
  assert.match(
    unit,
    new RegExp(`^ExecStart="?${process.execPath}"? (\\S+|".+") run -c /etc/clusterduck`, "m"),
  );
  assert.doesNotMatch(unit, /\/usr\/bin\/duck-agent/);
  const [enable, restart] = ["enable duck-agent.service", "reload-or-restart duck-agent.service"];
  const first = ["cat duck-agent.service", "daemon-reload", enable, restart];
  assert.deepEqual(calls().trim().split("\n"), first);

  await runWithSystemd("duck-agent", folder);
  assert.deepEqual(calls().trim().split("\n"), [...first, "cat duck-agent.service", enable, restart]);
});
