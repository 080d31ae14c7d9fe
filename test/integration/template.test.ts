/**
 * Template output for any other program: rendered when nodes change, then validated and reloaded by the user's
 * commands.
 */
import assert from "node:assert/strict";
import { readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const TEXT = "{% for node in cluster.active %}upstream {{ node.host }} {{ node.port }}\\n{% endfor %}";

test("the file lists the nodes in rotation, and a version that fails its check or reload is not kept", async (t) => {
  const tier = await startTestTier({
    yaml: `
clusters:
  idle:
    type: tcp
    pass_without_checks: true
    nodes: ["127.0.0.1:1", "127.0.0.1:2"]
    balancers:
      - type: template
        name: app
        template: "${TEXT}"
        path: FOLDER/app.conf
        check: "! grep -q ' 666$' $FILE"
        reload: {command: "! test -e FOLDER/broken && cp FOLDER/app.conf FOLDER/taken.conf"}
`,
  });
  atEnd(t, () => tier.stop());
  const taken = join(tier.folder, "taken.conf");
  const becomes = (text: string): Promise<unknown> =>
    until(async () => (await readFile(taken, "utf8").catch(() => "")) === text, `it took ${text}`);
  const failed = (what: RegExp): Promise<unknown> =>
    tier.eventually(["balancers", "get", "app"], ({ out }) => what.test(out));

  await becomes("upstream 127.0.0.1 1\nupstream 127.0.0.1 2\n");
  // The file is world-readable, because the user that reads it is unknown.
  assert.equal((await stat(join(tier.folder, "app.conf"))).mode & 0o777, 0o644);
  await tier.duckctl("nodes", "disable", "idle", "127.0.0.1:1", "--yes");
  await becomes("upstream 127.0.0.1 2\n");

  await tier.duckctl("nodes", "add", "idle", "127.0.0.1:666");
  await failed(/The new file was rejected: check command ".*" exited with code 1/);
  assert.equal(await readFile(join(tier.folder, "app.conf"), "utf8"), "upstream 127.0.0.1 2\n");
  await tier.duckctl("nodes", "remove", "idle", "127.0.0.1:666", "--yes");
  await tier.duckctl("wait", "balancers", "app");

  await writeFile(join(tier.folder, "broken"), "");
  await tier.duckctl("nodes", "enable", "idle", "127.0.0.1:1");
  await failed(/Reload command .* exited with code 1; the previous file was restored/);
  // Poll, because each retry briefly puts the new file in place.
  await until(
    async () => (await readFile(join(tier.folder, "app.conf"), "utf8")) === "upstream 127.0.0.1 2\n",
    "the file before it is back",
  );
});

longTest("a command that times out is reported with the key that sets its limit", async (t) => {
  const balancer = (name: string, keys: string): string =>
    `      - {type: template, name: ${name}, template: text, path: FOLDER/${name}, ${keys}}`;
  const tier = await startTestTier({
    yaml: `
clusters:
  idle:
    type: tcp
    pass_without_checks: true
    nodes: ["127.0.0.1:1"]
    balancers:
${balancer("validate", "reload: none, check: sleep 600, validate_timeout: 100ms")}
${balancer("reload", "reload: {command: sleep 600, timeout: 100ms}")}
`,
  });
  atEnd(t, () => tier.stop());

  for (const name of ["validate", "reload"]) {
    const expected = new RegExp(`timed out after 100ms \\(the limit is set by ${name}[._]timeout`);
    await tier.eventually(["balancers", "get", name], ({ out }) => expected.test(out));
  }
});
