import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

type Cleanup = () => unknown;

/** The pending cleanups of each test, oldest first. */
const cleanupsByTest = new WeakMap<object, Cleanup[]>();

/**
 * Registers a cleanup for the end of the test. Cleanups run sequentially in reverse order (unlike `t.after`), because a
 * resource may depend on an earlier one, as a server does on its folder. If one fails, the others still run, and the
 * test fails with the first error.
 */
export function atEnd(t: Pick<TestContext, "after">, cleanup: Cleanup): void {
  const registered = cleanupsByTest.get(t);
  if (registered !== undefined) {
    registered.push(cleanup);
    return;
  }
  const cleanups = [cleanup];
  cleanupsByTest.set(t, cleanups);
  t.after(async () => {
    const failures: unknown[] = [];
    for (let next = cleanups.pop(); next !== undefined; next = cleanups.pop()) {
      try {
        await next();
      } catch (thrown) {
        failures.push(thrown);
      }
    }
    if (failures.length > 0) throw failures[0];
  });
}

/** Creates a folder that is removed when the test ends, after all cleanups that were registered later. */
export async function temporaryFolder(t: Pick<TestContext, "after">, prefix = "duck-"): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), prefix));
  atEnd(t, () => rm(folder, { recursive: true, force: true, maxRetries: 10 }));
  return folder;
}

/** Outside a test, runs the cleanups that `run` registers with `atEnd`, also if it fails. */
export async function withCleanup<Value>(
  run: (context: Pick<TestContext, "after">) => Promise<Value>,
): Promise<Value> {
  const cleanups: (() => unknown)[] = [];
  try {
    return await run({ after: (cleanup) => void cleanups.push(cleanup as () => unknown) });
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
}
