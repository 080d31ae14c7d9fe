import assert from "node:assert/strict";
import { readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "../../test/support/at-end.js";
import { HostChanges } from "./host-changes.js";

test("undo() removes what was created and restores what was replaced", async (t) => {
  const folder = await temporaryFolder(t);
  const [sample, key] = [join(folder, "sample.yaml"), join(folder, "a", "b", "ca.key")];
  writeFileSync(sample, "before");
  const changes = new HostChanges(null);
  await changes.ensureDirectory(join(folder, "a", "b"), { mode: 0o755 });
  await changes.create(key, "secret", { mode: 0o600 });
  await changes.replace(sample, "after", { mode: 0o640 });
  assert.equal(statSync(sample).mode & 0o777, 0o640);
  await assert.rejects(changes.create(sample, "other", { mode: 0o600 }), { code: "DISK_FAILED" });

  await changes.undo();

  assert.deepEqual(readdirSync(folder), ["sample.yaml"]);
  assert.equal(readFileSync(sample, "utf8"), "before");
});
