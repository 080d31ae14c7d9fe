import assert from "node:assert/strict";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { authorityFiles, readAuthority } from "../../common/tls/files.js";
import { runDuckctl } from "../../test/support/duckctl.js";

function folder(t: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "duck-secrets-"));
  t.after(() => rmSync(dir, { recursive: true }));
  return dir;
}

const init = (dir: string) => runDuckctl(["secrets", "init", "--dir", dir], { env: { HOME: dir } });
const contentsOf = (dir: string) =>
  Object.fromEntries(readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), "utf8")]));

test("secrets init creates distinct private secrets without a final newline, and prints none", async (t) => {
  const dir = join(folder(t), "new");

  const result = await init(dir);

  const { "ca.crt": _cert, "ca.key": _key, ...random } = contentsOf(dir);
  assert.deepEqual(Object.keys(random), [
    "admin-token",
    "agent-token",
    "metrics-token",
    "passphrase",
    "password",
  ]);
  assert.equal(new Set(Object.values(random)).size, 5);
  for (const text of Object.values(random)) {
    assert.match(text, /^[0-9a-f]{48}$/);
    assert.ok(!JSON.stringify(result).includes(text));
  }
  for (const name of ["ca.key", ...Object.keys(random)])
    assert.equal(statSync(join(dir, name)).mode & 0o077, 0);
  assert.equal((await readAuthority(authorityFiles(dir))).cluster, "clusterduck");
});

test("secrets init creates only what is missing", async (t) => {
  const dir = folder(t);
  writeFileSync(join(dir, "password"), "mine");
  await init(dir);
  const { "admin-token": first, ...before } = contentsOf(dir);

  rmSync(join(dir, "admin-token"));
  await init(dir);
  await init(dir);

  const { "admin-token": second = first, ...after } = contentsOf(dir);
  assert.deepEqual(after, { ...before, password: "mine" });
  assert.notEqual(second, first);
});

test("secrets init finishes a run that crashed between the CA's two files", async (t) => {
  const dir = folder(t);
  const staging = join(dir, ".unfinished");
  await init(staging);
  const staged = contentsOf(staging);
  copyFileSync(join(staging, "ca.crt"), join(dir, "ca.crt"));

  await init(dir);

  assert.deepEqual(contentsOf(dir), staged);
});

test("secrets init writes nothing beside half a CA, an empty file or a directory", async (t) => {
  for (const [name, text, message] of [
    ["ca.crt", "mine", /but ca.key is missing/],
    ["ca.key", "mine", /but ca.crt is missing/],
    ["password", "", /is empty/],
    ["password", null, /is not a file/],
  ] as const) {
    const dir = folder(t);
    if (text === null) mkdirSync(join(dir, name));
    else writeFileSync(join(dir, name), text);

    assert.match(JSON.stringify(await init(dir)), message);
    assert.deepEqual(readdirSync(dir), [name]);
  }
});
