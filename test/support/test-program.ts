import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The arguments to `node` that run a program in this folder. */
export function testProgram(name: `${string}-program`): readonly string[] {
  return compiled(`test/support/${name}.ts`);
}

/** Asserts that such a program ends cleanly under glibc settings that turn a use of freed memory into an abort. */
export function assertHeapIntact(name: `${string}-program`, ...args: readonly string[]): void {
  const env = { ...process.env, MALLOC_PERTURB_: "165", GLIBC_TUNABLES: "glibc.malloc.tcache_count=0" };
  const command = ["--expose-gc", ...testProgram(name), ...args];
  const { status, signal, stderr } = spawnSync(process.execPath, command, { env, timeout: 60_000 });
  assert.deepEqual({ status, signal, stderr: stderr.toString() }, { status: 0, signal: null, stderr: "" });
}

/** The arguments to `node` that run a source file. Prefers the test runner's bundle, because tsx is slow to start. */
export function compiled(file: string): readonly string[] {
  const built = process.env["DUCK_TESTS_BUILT"];
  const bundle = join(built ?? "", file.replace(/ts$/, "js"));
  if (built !== undefined && existsSync(bundle)) return [bundle];
  return ["--import", "tsx", fileURLToPath(new URL(`../../${file}`, import.meta.url))];
}
