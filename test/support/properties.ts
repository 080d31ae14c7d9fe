/**
 * The fast-check configuration for all property tests. The seed is fixed, so that failures are reproducible. SEED=7
 * selects other values, and RUNS=10000 tries more of them.
 */
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import fc from "fast-check";
import type { RunDetails } from "fast-check";

import { withSourceLocations } from "../../scripts/test/source-locations.mjs";
import { isAll } from "./effort.js";

const DEFAULT_SEED = 1;
const RUNS = fromEnvironment("RUNS", 1);
const SEED = fromEnvironment("SEED", 0) ?? DEFAULT_SEED;

fc.configureGlobal({ seed: SEED, reporter: throwWithCommand, ...runs(100) });

/**
 * Sets the number of runs for a property where the default of 100 is too few or too slow. Without --all, a fifth of
 * them run. RUNS overrides both.
 */
export function runs(count: number): { readonly numRuns: number } {
  return { numRuns: RUNS ?? (isAll ? count : Math.ceil(count / 5)) };
}

function throwWithCommand(details: RunDetails<unknown>): void {
  if (!details.failed) return;
  // In `npm test`, many test files share a process, so take the file from the stack rather than from argv.
  const frame = /(?:file:\/\/)?\/.*\.test\.ts(?=:\d)/.exec(withSourceLocations(new Error().stack ?? ""))?.[0];
  const testFile = frame?.startsWith("file:") ? fileURLToPath(frame) : frame;
  const file = relative(process.cwd(), testFile ?? process.argv[1] ?? "FILE");
  const allPrefix = isAll ? "DUCK_TESTS_ALL=1 " : "";
  const runsPrefix = RUNS === null ? allPrefix : `RUNS=${RUNS} `;
  throw new Error(
    `${fc.defaultReportMessage(details)}\n\nrepeat: SEED=${details.seed} ${runsPrefix}node --import tsx --test ${file}`,
    { cause: details.errorInstance },
  );
}

/** Null if the variable is not set. @throws Error unless it is an integer from `min` to 2^31 - 1. */
function fromEnvironment(name: string, min: number): number | null {
  const text = process.env[name] ?? "";
  if (text === "") return null;
  const value = Number(text);
  if (Number.isInteger(value) && value >= min && value <= 0x7fff_ffff) return value;
  throw new Error(`Cannot use ${name}=${text}: expected a whole number from ${min} to ${0x7fff_ffff}`);
}

export { fc };
