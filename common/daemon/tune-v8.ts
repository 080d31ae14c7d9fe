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

/**
 * How much garbage the heap may hold on top of the live objects, percent. V8's default is up to 300 %, which costs
 * hundreds of megabytes to save one collection in ten seconds (bench/agent.ts).
 */
const HEAP_GROWING_PERCENT = 50;

/** Initialization runs once and its objects survive, which misleads two of V8's heuristics (bench/startup.ts). */
const STARTUP_FLAGS = [
  // The young generation would grow by 5 to 10 MB, and an idle process does not return them.
  { name: "semi-space-growth-factor", atStart: 1, normal: 2, lastV8: 13 },
  // The optimizing compiler would spend 60 ms and 4 MB on code that never runs again. Later versions wait longer.
  { name: "interrupt-budget", atStart: 2_000_000, normal: 67_584, lastV8: 11 },
] as const;
/** When the flags return to normal. CPU time, so that a busy host does not end the phase early. */
const STARTUP_CPU_MS = 1_000;
const POLL_MS = 500;

/** Sets V8's flags for a daemon. Call it before the rest of the daemon is loaded. */
export function tuneV8(): void {
  // Load these first: once a flag changes, V8 rejects their cached code. The bundler would drop unused imports.
  const load = createRequire(import.meta.url);
  for (const name of BUILT_INS) load(`node:${name}`);
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWING_PERCENT}`);
  // Helper threads shorten a collection of a few megabytes by a millisecond or two, and double its CPU time.
  setFlagsFromString("--no-parallel-scavenge");
  // V8 prints an error for a flag that it does not know.
  const flags = STARTUP_FLAGS.filter(({ lastV8 }) => Number.parseInt(process.versions.v8) <= lastV8);
  for (const { name, atStart } of flags) setFlagsFromString(`--${name}=${atStart}`);
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage();
    if ((user + system) / 1_000 < STARTUP_CPU_MS) return;
    clearInterval(timer);
    for (const { name, normal } of flags) setFlagsFromString(`--${name}=${normal}`);
  }, POLL_MS).unref();
}
