/**
 * Adds the public interface of a release to the baseline. Entries are never removed.
 * Usage: npm run record-interface [-- BUILT_CHECKOUT]     (default: this checkout)
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";

import { BASELINE, PROTO_BASELINE, ROOT, extended, readBaseline, writeBaseline } from "./baseline.js";

const [checkout] = process.argv.slice(2);
if (checkout === undefined) await recordThisCheckout();
else recordOtherCheckout(resolve(checkout));

async function recordThisCheckout(): Promise<void> {
  const { declaredInterface } = await import("./declared.js");
  const { observedInterface } = await import("./observed.js");
  const cleanups: (() => unknown)[] = [];
  try {
    const owner = { after: (cleanup: unknown) => void cleanups.push(cleanup as () => unknown) };
    const release = { ...(await declaredInterface()), ...(await observedInterface(owner)) };
    for (const [kind, entries] of Object.entries(release))
      writeBaseline(kind, extended(readBaseline(kind), entries));
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
  const args = ["build", "--exclude-source-info", "--output", PROTO_BASELINE];
  execFileSync(join(ROOT, "node_modules/.bin/buf"), args, { cwd: ROOT, stdio: "inherit" });
}

/** Runs this program in a temporary tree that has our tests and the other checkout's sources and build. */
function recordOtherCheckout(other: string): void {
  const tree = mkdtempSync(join(tmpdir(), "duck-interface-"));
  try {
    for (const name of readdirSync(other))
      if (name !== "test") symlinkSync(join(other, name), join(tree, name));
    cpSync(join(ROOT, "test"), join(tree, "test"), { recursive: true });
    const args = ["--import", "tsx", "test/interface/record-program.ts"];
    execFileSync(process.execPath, args, { cwd: tree, stdio: "inherit" });
    cpSync(join(tree, relative(ROOT, BASELINE)), BASELINE, { recursive: true });
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}
