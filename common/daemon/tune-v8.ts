import { createRequire } from "node:module";
import { setFlagsFromString } from "node:v8";

/** The larger built-in modules that every daemon needs. */
const BUILT_INS = [
  "assert/strict",
  "crypto",
  "dgram",
  "dns/promises",
  "fs/promises",
  "http2",
  "https",
  "perf_hooks",
];

/** An agent runs on every host, so it is tuned for memory. A coordinator is tuned for speed. */
export type TuningGoal = "memory" | "speed";

const COMMON_FLAGS = [
  // Garbage on top of the live objects. V8's default of up to 300 % costs a large heap hundreds of megabytes.
  "--heap-growing-percent=50",
  // Helper threads shorten a collection of a few megabytes by a millisecond or two, and double its CPU time.
  "--no-parallel-scavenge",
];

/** None of these limits the heap or delays a compiler: machine code saves an idle daemon a third of its CPU time. */
export const V8_FLAGS: Readonly<Record<TuningGoal, readonly string[]>> = {
  speed: COMMON_FLAGS,
  memory: [
    ...COMMON_FLAGS,
    // Compacts the heap after a peak.
    "--optimize-for-size",
    // Objects that live until a check's next run must not count as long-lived.
    "--no-allocation-site-pretenuring",
  ],
};

/** Sets V8's flags for a daemon. Call it before the rest of the daemon is loaded. */
export function tuneV8(goal: TuningGoal): void {
  // Load these first: once a flag changes, V8 rejects their cached code. The bundler would drop unused imports.
  const load = createRequire(import.meta.url);
  for (const name of BUILT_INS) load(`node:${name}`);
  for (const flag of V8_FLAGS[goal]) setFlagsFromString(flag);
}
