import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { runDuckctl } from "../../test/support/duckctl.js";
import { readSelectedContext } from "./connection-settings.js";
import { contextsFile, readContexts } from "./contexts.js";

function home(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "duck-contexts-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const env = { HOME: folder };
  return { env, file: contextsFile(env), run: (...args: string[]) => runDuckctl(args, { env }) };
}

test("contexts can be saved, selected and removed", async (t) => {
  const { env, file, run } = home(t);

  assert.equal((await run("contexts", "list")).err, `No contexts in ${file}\n`);
  await run(
    "contexts",
    "set",
    "prod",
    "--server",
    "c1.example",
    "--cacert",
    "/a",
    "--cert",
    "/b",
    "--key",
    "/c",
  );
  await run("contexts", "set", "test", "--server", "10.0.0.1:7400");

  assert.equal(statSync(file).mode & 0o777, 0o600);
  assert.equal((await run("contexts", "list", "-o", "name")).out, "prod\ntest\n");
  assert.deepEqual(await readSelectedContext({}, env), {
    server: "c1.example:7400",
    cacert: "/a",
    cert: "/b",
    key: "/c",
  });
  assert.equal((await readSelectedContext({ context: "test" }, env)).server, "10.0.0.1:7400");
  assert.equal((await readSelectedContext({}, { ...env, DUCK_CONTEXT: "test" })).server, "10.0.0.1:7400");

  // Settings that are omitted keep their values.
  await run("contexts", "set", "prod", "--server", "c2.example");
  await run("contexts", "use", "test");
  assert.equal((await readSelectedContext({}, env)).server, "10.0.0.1:7400");
  assert.deepEqual((await readSelectedContext({ context: "prod" }, env)).cert, "/b");
  await run("contexts", "remove", "test");
  assert.deepEqual(await readSelectedContext({}, env), {});
});

test("the error for an unknown context lists the available ones", async (t) => {
  const { run } = home(t);
  await run("contexts", "set", "prod", "--server", "c1.example");

  const answer = await run("status", "--context", "prd");

  assert.equal(answer.code, 3);
  assert.match(answer.err, /No context "prd" \(available: "prod"\)/);
});

test("an invalid contexts file is rejected with the reason", async (t) => {
  const { env, run, file } = home(t);
  await run("contexts", "set", "a", "--server", "x");

  for (const [text, message] of [
    ["contexts: {a: {sever: x}}", /contexts\.a: .*"sever"/],
    ["current: b\ncontexts: {a: {}}", /context "b" does not exist/],
    ["[", /Invalid contexts file/],
  ] as const) {
    writeFileSync(file, text);
    await assert.rejects(readContexts(env), { code: "CONFIG_INVALID", message });
  }
});

test("relative paths are resolved against the directory of the contexts file", async (t) => {
  const { env } = home(t);
  const file = join(env.HOME, "mine.yaml");
  writeFileSync(file, "contexts: {a: {cacert: ca.crt}}");

  const { contexts } = await readContexts({ DUCK_CONTEXTS: file });
  assert.equal(contexts["a"]?.cacert, join(env.HOME, "ca.crt"));
});
