/** Mutation testing: runs programs in a temporary copy of this tree that contains one injected bug. */
import { spawn } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The code that the simulations import, and the project files needed to run it. */
const COPIED = [
  "agent",
  "coordinator",
  "common",
  "proto",
  "modules",
  "test/chaos",
  "test/simulation",
  "test/support",
  "package.json",
  "tsconfig.json",
];

/** A source file with an injected bug. `file` is relative to the repository root. */
export type MutatedSource = { readonly file: string; readonly text: string };

export async function withMutatedTree<T>(
  { file, text }: MutatedSource,
  work: (folder: string) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), "duck-mutant-"));
  try {
    for (const path of COPIED) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
    writeFileSync(join(folder, file), text);
    return await work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Runs Node.js and returns its stdout. @throws Error if it printed nothing, which means that it failed to run. */
export function runNode(cwd: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    // With this variable set, a nested test run reports to the parent test runner instead of printing.
    const { NODE_TEST_CONTEXT: _, ...env } = process.env;
    const child = spawn(process.execPath, ["--import", "tsx", ...args], {
      cwd,
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    const out: Buffer[] = [];
    const errors: Buffer[] = [];
    child.stdout.on("data", (chunk: Buffer) => out.push(chunk));
    child.stderr.on("data", (chunk: Buffer) => errors.push(chunk));
    child.on("error", reject);
    child.on("close", () => {
      const text = Buffer.concat(out).toString();
      if (text !== "") resolve(text);
      else reject(new Error(`A mutant did not run: ${Buffer.concat(errors).toString()}`));
    });
  });
}
