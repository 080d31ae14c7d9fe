import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { COORDINATOR_DAEMON } from "../../bin/src/coordinator-daemon.js";
import { runDaemonCli } from "../../common/daemon/command-line.js";
import { temporaryFolder } from "../../test/support/at-end.js";

test("validate summarizes a valid file, and reports the line of an error", async (t) => {
  const { file, run } = await setUp(t);

  const { code, out } = await run("validate");
  writeFileSync(file, "\nclustres: {}");
  const invalid = await run("validate");

  assert.deepEqual(
    [code, out],
    [0, `${file} is valid: coordinator "c1", 1 cluster, 2 nodes, 0 load balancers\n`],
  );
  assert.deepEqual([invalid.code, invalid.out], [2, ""]);
  assert.match(invalid.err, /clusterduck\.yaml:2:1.*clustres/);
});

test("log prints the last lines of stderr or stdout, and refuses other names", async (t) => {
  const { folder, run } = await setUp(t);
  for (const stream of ["stdout", "stderr"])
    writeFileSync(join(folder, `duck-coordinator.${stream}.log`), `first\nlast of ${stream}\n`);
  const log = (...args: readonly string[]) => run("log", "--log-dir", folder, ...args);

  assert.equal((await log()).out, "first\nlast of stderr\n");
  assert.equal((await log("stdout", "-n", "1")).out, "last of stdout\n");
  assert.deepEqual(await log("stdin"), {
    code: 2,
    out: "",
    err: 'error: Unknown log "stdin": expected stdout or stderr\n',
  });
});

async function setUp(t: TestContext) {
  const folder = await temporaryFolder(t);
  const file = join(folder, "clusterduck.yaml");
  writeFileSync(
    file,
    "coordinator: {id: c1}\nclusters: {web: {type: tcp, nodes: [10.0.0.1:80, 10.0.0.2:80]}}",
  );
  const run = async (...args: readonly string[]) => {
    let [out, err] = ["", ""];
    const code = await runDaemonCli(COORDINATOR_DAEMON, [...args, "-c", file], {
      out: (text) => void (out += text),
      err: (text) => void (err += text),
      signal: t.signal,
    });
    return { code, out, err };
  };
  return { folder, file, run };
}
