import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";

import type { CliResult } from "./duckctl.js";

/** Runs one of the programs in bin/, and returns its exit code and output. */
export function runToEnd(program: string, args: readonly string[]): Promise<CliResult> {
  const script = fileURLToPath(new URL(`../../bin/${program}.js`, import.meta.url));
  return new Promise((resolve) => {
    execFile(process.execPath, [script, ...args], (error, out, err) =>
      resolve({ code: error === null ? 0 : Number(error.code), out, err }),
    );
  });
}
