import { createRequire } from "node:module";
import { setFlagsFromString } from "node:v8";
import { EARLY_MS, nextRoundMs } from "../async/repeat.js";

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
  // Garbage on top of the live objects. V8's default of up to 300% costs a large heap hundreds of megabytes.
  "--heap-growing-percent=50",
  // Helper threads shorten a collection of a few megabytes by a millisecond or two, and double its CPU time.
  "--no-parallel-scavenge",
  // Node 20 optimizes early, and would spend a quarter of an idle daemon's CPU time on code that rarely runs.
  ...(process.versions.v8.startsWith("11.3.")
    ? ["--max-bytecode-size-for-early-opt=0", "--ticks-before-optimization=30"]
    : []),
];

/** Whether V8's smaller optimizing compiler is on by default. It is from Node 24 on, on the common processors. */
const HAS_MAGLEV =
  Number.parseInt(process.versions.v8) >= 13 &&
  Reflect.get(process.config.variables, "v8_enable_maglev") === 1;

/** None of these limits the heap. One optimizing compiler must stay on: it saves an idle daemon 30% of its CPU time. */
export const V8_FLAGS: Readonly<Record<TuningGoal, readonly string[]>> = {
  speed: COMMON_FLAGS,
  memory: [
    ...COMMON_FLAGS,
    // Objects that live until a check's next run must not count as long-lived.
    "--no-allocation-site-pretenuring",
    // The larger compiler adds 5 MB of RSS, and makes an agent no faster.
    ...(HAS_MAGLEV ? ["--no-turbofan"] : []),
    // Compile on the main thread. Each helper thread would keep the memory of its largest batch, 12 MB on a busy agent.
    ...(HAS_MAGLEV ? ["--efficiency-mode"] : []),
  ],
};

type ByLoad = { readonly idle: readonly string[]; readonly busy: readonly string[] };

/** `idle` saves memory, but a busy daemon would collect garbage instead of catching up. `busy` has V8's defaults. */
export const V8_FLAGS_BY_LOAD: Readonly<Record<TuningGoal, ByLoad>> = {
  // The young generation would grow to its maximum under any steady work. Early versions of V8 14 lack the flag.
  speed: /^14\.[0-5]\./.test(process.versions.v8)
    ? { idle: [], busy: [] }
    : { idle: ["--semi-space-growth-factor=1"], busy: ["--semi-space-growth-factor=2"] },
  // Shrink the young generation, compact the heap after a peak, and free the bytecode of the start, 4 MB.
  memory: {
    idle: ["--optimize-for-size", "--bytecode-old-age=1"],
    busy: ["--no-optimize-for-size", "--bytecode-old-age=6"],
  },
};

/** Sets V8's flags for a daemon. Call it before the rest of the daemon is loaded. */
export function tuneV8(goal: TuningGoal): void {
  // Load these first: once a flag changes, V8 rejects their cached code. The bundler would drop unused imports.
  const load = createRequire(import.meta.url);
  for (const name of BUILT_INS) load(`node:${name}`);
  for (const flag of V8_FLAGS[goal]) setFlagsFromString(flag);
  followLoad(V8_FLAGS_BY_LOAD[goal]);
}

const LOAD_SAMPLE_MS = 5_000;
/** The share of the time in which a busy event loop has work. It includes the wait for a core. */
const BUSY_SHARE = 0.5;

function followLoad(flags: ByLoad, wasBusy = false, current?: readonly string[]): void {
  const wanted = wasBusy ? flags.busy : flags.idle;
  if (wanted !== current) for (const flag of wanted) setFlagsFromString(flag);
  const before = performance.eventLoopUtilization();
  const isBusy = (): boolean => performance.eventLoopUtilization(before).utilization > BUSY_SHARE;
  const nowMs = performance.now();
  const waitMs = Math.ceil(nextRoundMs(nowMs + EARLY_MS, LOAD_SAMPLE_MS) - nowMs);
  setTimeout(() => followLoad(flags, isBusy(), wanted), waitMs).unref();
}
