/** The real HAProxy accepts every golden file. */
import assert from "node:assert/strict";
import { readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { RejectedServers } from "../../agent/appliers/haproxy/rejected-servers.js";
import { validateHaproxyConfig } from "../../agent/appliers/haproxy/validate.js";
import { temporaryFolder } from "../support/at-end.js";
import { isOlderThanTwo } from "../support/haproxy.js";
import { HAPROXY_GOLDEN_DIRECTORY, haproxyGoldenViews } from "../support/haproxy-golden.js";
import { needProgram } from "../support/needs.js";

/** The user's own configuration, which an include file or a marker block needs. */
const MAIN = [
  "defaults",
  "  mode http",
  "  timeout connect 1s",
  "  timeout client 1s",
  "  timeout server 1s",
  "frontend user",
  "  bind 127.0.0.1:18082",
  "",
].join("\n");

for (const name of Object.keys(haproxyGoldenViews)) {
  test(`HAProxy accepts ${name}.cfg`, async (t) => {
    needProgram("haproxy");
    if (name === "http-attributes" && isOlderThanTwo(6))
      return t.skip("HAProxy before 2.6 has no @system-ca");
    const dir = await temporaryFolder(t, "duck-golden-");
    const text = await readFile(join(HAPROXY_GOLDEN_DIRECTORY, `${name}.cfg`), "utf8");
    const hasListener = text.includes("  bind ");
    const main = join(dir, "main.cfg");
    const path = join(dir, "golden.cfg");
    await writeFile(main, MAIN);
    await writeFile(
      path,
      text.replaceAll(/#<servers (\w+)>/g, "backend $1").replaceAll("/run/haproxy/", `${dir}/`),
    );

    const validation = await validateHaproxyConfig({
      program: "haproxy",
      temporaryPath: path,
      path,
      extraFiles: hasListener ? [] : [main],
      worker: null,
      rejected: new RejectedServers(systemClock),
      signal: new AbortController().signal,
    });

    assert.equal(validation.kind, "valid", JSON.stringify(validation));
    // Only warnings about cookies and logging ("log global" without a log server) are expected.
    assert.deepEqual(
      validation.warnings.filter((warning) => !/cookie|log/.test(warning)),
      [],
    );
  });
}

test("every golden file has a view", async () => {
  const files = await readdir(HAPROXY_GOLDEN_DIRECTORY);

  assert.deepEqual(
    files.sort(),
    Object.keys(haproxyGoldenViews)
      .map((name) => `${name}.cfg`)
      .sort(),
  );
});
