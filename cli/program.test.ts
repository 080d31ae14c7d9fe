import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { packageRoot } from "../common/package-root.js";
import { atEnd, temporaryFolder } from "../test/support/at-end.js";
import { longTest } from "../test/support/effort.js";
import { startFakeControl } from "../test/support/fake-control.js";
import { until } from "../test/support/until.js";

longTest("duckctl reads a configuration from standard input, up to the size limit", async (t) => {
  const { start, applied } = await setUp(t);
  const yaml = `# ${"é".repeat(100_000)}\nclusters: {}\n`;

  const valid = start(["-", "--yes"]);
  valid.stdin.end(yaml);
  assert.equal(await valid.exited, 0, valid.err());
  // The input stays open, like an endless one.
  const endless = start(["-", "--yes"]);
  endless.stdin.write(Buffer.alloc(17 * 1024 * 1024, "#"));

  assert.equal(await endless.exited, 2);
  assert.match(endless.err(), /standard input.*too large/);
  assert.deepEqual(applied, [yaml]);
});

for (const [name, keys, code, message] of [
  ["yes", "yes\r", 0, null],
  ["no", "no\r", 1, /Cancelled/],
  ["Ctrl-D", "\u0004", 1, /Cancelled/],
  ["Ctrl-C", "\u0003", 130, null],
] as const)
  longTest(`${name} at a confirmation prompt exits with code ${code}`, async (t) => {
    const { start, applied } = await setUp(t);
    const file = join(await temporaryFolder(t), "clusterduck.yaml");
    writeFileSync(file, "clusters: {}\n");
    const { stdin, err, exited } = start(
      [file],
      ["--import", "data:text/javascript,process.stdin.isTTY=process.stderr.isTTY=true"],
    );
    await until(() => err().includes("Type yes"), err);

    // Unlike a terminal, an open pipe can keep the process alive after the prompt.
    stdin.end(keys);

    assert.equal(await exited, code, err());
    if (message === null) assert.doesNotMatch(err(), /error/);
    else assert.match(err(), message);
    assert.equal(applied.length, code === 0 ? 1 : 0);
  });

/** Runs the built `duckctl config apply` against a coordinator for which every change needs confirmation. */
async function setUp(t: TestContext) {
  const applied: string[] = [];
  const server = await startFakeControl(t, {
    applyConfig: async ({ yaml, isDryRun }) => {
      if (!isDryRun) applied.push(yaml);
      return { changes: [{ kind: "remove", path: "clusters.web", before: "{}" }], losses: ['cluster "web"'] };
    },
  });
  const start = (args: readonly string[], nodeFlags: readonly string[] = []) => {
    const program = join(packageRoot(), "bin", "duckctl.js");
    const child = spawn(process.execPath, [...nodeFlags, program, "-s", server, "config", "apply", ...args], {
      env: { ...process.env, TERM: "xterm" },
    });
    atEnd(t, () => child.kill("SIGKILL"));
    let err = "";
    child.stderr.on("data", (chunk) => (err += chunk));
    return {
      stdin: child.stdin.on("error", () => undefined),
      err: () => err,
      exited: once(child, "close").then(([code]) => code as number),
    };
  };
  return { start, applied };
}
