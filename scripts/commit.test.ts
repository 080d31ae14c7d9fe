import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { temporaryFolder } from "../test/support/at-end.js";
import { commitAll } from "../test/support/git.js";
import { defineCommit } from "./commit.mjs";

const commitOf = (root: string): unknown => JSON.parse(defineCommit(root)["BUILD_COMMIT"] ?? "");

test("the build finds the commit of a checkout and of a source archive, and no other repository's", async (t) => {
  const root = await temporaryFolder(t);
  const shell = (script: string) => execFileSync("sh", ["-ec", script], { cwd: root });
  cpSync(fileURLToPath(new URL("../.gitattributes", import.meta.url)), join(root, ".gitattributes"));
  shell("mkdir scripts; echo '$Format:%H$' > scripts/archived-commit.txt");
  const commit = commitAll(root).slice(0, 12);
  shell("git tag v1; mkdir archive copy; git archive HEAD | tar -xC archive; cp -r scripts copy");

  assert.equal(commitOf(root), commit);
  assert.equal(commitOf(join(root, "archive")), commit);
  assert.equal(commitOf(join(root, "copy")), "unknown");

  appendFileSync(join(root, ".gitattributes"), "\n");
  assert.equal(commitOf(root), `${commit}-dirty`);
});
