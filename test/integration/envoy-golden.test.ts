/** Every golden file is accepted by the real Envoy and can be encoded for xDS. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { loadEncoder } from "../../coordinator/deliver/envoy/encode.js";
import { toXdsSnapshot } from "../../coordinator/deliver/envoy/snapshot.js";
import { XDS_KINDS } from "../../common/model/envoy-resources.js";
import type { EnvoyResources } from "../../common/model/envoy-resources.js";
import { staticConfig } from "../../agent/appliers/envoy/validate.js";
import { temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { ENVOY_GOLDEN, envoyGoldenViews } from "../support/envoy-golden.js";
import { needProgram } from "../support/needs.js";
import { createTlsTier } from "../support/tls.js";

for (const name of Object.keys(envoyGoldenViews)) {
  longTest(`Envoy accepts ${name}.json`, async (t) => {
    needProgram("envoy");
    const dir = await temporaryFolder(t, "duck-envoy-");
    const authority = await createTlsTier();
    t.after(() => authority.remove());
    const site = await authority.issue("member", "site");
    // HAProxy's PEM layout: the certificate, then the key, in one file.
    await writeFile(
      join(dir, "site.pem"),
      (await readFile(site.cert, "utf8")) + (await readFile(site.key, "utf8")),
    );
    const text = await readFile(join(ENVOY_GOLDEN, `${name}.json`), "utf8");
    const path = join(dir, "envoy.json");
    const resources = JSON.parse(text.replaceAll("/etc/site.pem", join(dir, "site.pem"))) as EnvoyResources;
    await writeFile(path, JSON.stringify(staticConfig(resources)));

    // execFile rejects if Envoy does not accept the configuration.
    const args = ["--mode", "validate", "-c", path, "--log-level", "warning"];
    const { stdout, stderr } = await promisify(execFile)("envoy", args);

    assert.match(stdout, /configuration '.*' OK/);
    // docs/how-to/envoy.md explains this warning. Without the field, Envoy refuses methods that it does not know.
    const documented = "allow_custom_methods' is marked as work-in-progress";
    assert.deepEqual(
      stderr.split("\n").filter((line) => line !== "" && !line.includes(documented)),
      [],
    );
    const encode = await loadEncoder();
    const snapshot = toXdsSnapshot("g", text, null);
    for (const kind of XDS_KINDS)
      for (const resource of snapshot.resources[kind].values()) assert.ok(encode(kind, resource).length > 0);
  });
}

test("every golden file has a view", async () => {
  const files = await readdir(ENVOY_GOLDEN);

  assert.deepEqual(
    files.sort(),
    Object.keys(envoyGoldenViews)
      .map((name) => `${name}.json`)
      .sort(),
  );
});
