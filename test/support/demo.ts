/** Runs the demo of `npm start` from a temporary clone, on ports of the caller's choice. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { atEnd, temporaryFolder } from "./at-end.js";
import { needProgram } from "./needs.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

export type Demo = { said: string; runtime: string; stop: () => Promise<void> };

/** A demo uses ten ports. A second demo that prefers the same ports uses the next ten. */
export const DEMO_PORTS = 10;

/**
 * A built clone whose path is too long for a socket, and needs quoting in a shell. Its demo prefers the ports from
 * `firstPort` on, because a concurrent test may take the default ports at any time.
 */
export async function makeClone(
  t: TestContext,
  firstPort: number,
): Promise<{ folder: string; clone: string }> {
  const folder = await temporaryFolder(t);
  const clone = join(folder, "a folder's subfolder".repeat(5), "clusterduck");
  mkdirSync(join(folder, "run"));
  for (const part of ["bin", "dist", "examples", "package.json"])
    cpSync(join(ROOT, part), join(clone, part), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
  const [guard, ...services] = Array.from({ length: DEMO_PORTS }, (_, at) => firstPort + at);
  writeFileSync(join(clone, "examples", "first-run", "ports.json"), JSON.stringify({ services, guard }));
  return { folder, clone };
}

export async function startDemo(
  t: TestContext,
  { folder, clone }: { folder: string; clone: string },
): Promise<Demo> {
  needProgram("redis-server");
  needProgram("haproxy");
  const runtime = join(folder, "run");
  const child = spawn(process.execPath, ["bin/duck-coordinator.js", "--dev"], {
    cwd: clone,
    env: { PATH: process.env["PATH"], HOME: folder, XDG_RUNTIME_DIR: runtime },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    child.kill("SIGTERM");
    await exited;
  };
  atEnd(t, stop);
  let errors = "";
  child.stderr.on("data", (chunk: Buffer) => void (errors += chunk.toString()));
  let said = "";
  for await (const chunk of child.stdout) {
    said += String(chunk);
    if (said.includes("Press Ctrl-C")) return { said, runtime, stop };
  }
  assert.fail(`it ended before it had greeted: ${said}${errors}`);
}
