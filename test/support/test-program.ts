import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The arguments to `node` that run a program in this folder. */
export function testProgram(name: `${string}-program`): readonly string[] {
  return compiled(`test/support/${name}.ts`);
}

/** Runs such a program under glibc settings that turn a use of freed memory into an abort. Throws if it fails. */
export function runWithHeapChecks(name: `${string}-program`, ...args: readonly string[]): void {
  const env = { ...process.env, MALLOC_PERTURB_: "165", GLIBC_TUNABLES: "glibc.malloc.tcache_count=0" };
  execFileSync(process.execPath, ["--expose-gc", ...testProgram(name), ...args], {
    env,
    stdio: "pipe",
    timeout: 60_000,
  });
}

/** The arguments to `node` that run a source file. Prefers the test runner's bundle, because tsx is slow to start. */
export function compiled(file: string): readonly string[] {
  const built = process.env["DUCK_TESTS_BUILT"];
  const bundle = join(built ?? "", file.replace(/ts$/, "js"));
  if (built !== undefined && existsSync(bundle)) return [bundle];
  return ["--import", "tsx", fileURLToPath(new URL(`../../${file}`, import.meta.url))];
}
