/** Runs duckctl commands inside the test process. */
import assert from "node:assert/strict";

import { runCli } from "../../cli/command-line.js";
import { SILENT_IO } from "../../cli/io.js";
import type { CliIo } from "../../cli/io.js";

export type CliResult = { readonly code: number; readonly out: string; readonly err: string };

let last: (CliResult & { readonly args: readonly string[] }) | null = null;

/** The last duckctl command of this process with its output, for timeout messages. */
export function lastDuckctlOutput(): string {
  if (last === null) return "none";
  const { args, code, out, err } = last;
  return `duckctl ${args.join(" ")}\n${out}${err}(exit code ${code})`;
}

/** Runs one command line and captures its output. */
export async function runDuckctl(args: readonly string[], io: Partial<CliIo> = {}): Promise<CliResult> {
  let out = "";
  let err = "";
  const code = await runCli(args, {
    ...SILENT_IO,
    out: (text) => void (out += text),
    err: (text) => void (err += text),
    // A separate signal for each command, so that abort listeners do not accumulate on a shared one.
    signal: new AbortController().signal,
    nowMs: () => Date.now(),
    ...io,
  });
  last = { args, code, out, err };
  return { code, out, err };
}

/** Runs a command and returns its stdout. Fails the test with duckctl's error message if the exit code is not 0. */
export async function succeed(
  { duckctl }: { readonly duckctl: (...args: readonly string[]) => Promise<CliResult> },
  ...args: readonly string[]
): Promise<string> {
  const { code, out, err } = await duckctl(...args);
  assert.equal(code, 0, `duckctl ${args.join(" ")}: ${err}`);
  return out;
}
