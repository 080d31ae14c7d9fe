import { createRequire } from "node:module";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { systemClock } from "../async/clock.js";
import { untilRoundMs } from "../async/repeat.js";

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

/** Flags that depend on the load. `quiet` applies at the start, and again whenever the load has passed. */
type Stage = { readonly quiet: string[]; readonly busy: string[] };
type Tuning = { readonly atStart: readonly string[]; readonly memory: Stage; readonly optimizer: Stage };

/**
 * The CPU time that a process may use before a stage becomes busy: a burst, which is more than a start takes, and a share
 * of a core, which is more than an idle leader takes. Wall time would end the quiet phase early on a busy host. The optimizer
 * waits longest, because in a short peak it takes a core from the work that it is meant to speed up.
 */
const QUIET_CPU = {
  memory: { burstMs: 1_500, share: 0.03 },
  speed: { burstMs: 2_500, share: 0.12 },
  optimizer: { burstMs: 3_000, share: 0.12 },
} as const;
/** A busy agent's young generation may double while it is smaller. Every full collection shrinks it again. */
const YOUNG_GENERATION_BYTES = 3 * 2 ** 20;
const GROW_YOUNG = "--semi-space-growth-factor=2";
const HOLD_YOUNG = "--semi-space-growth-factor=1";
/**
 * How much garbage the heap may hold on top of the live objects. V8's default is up to 300 %, which costs hundreds of
 * megabytes to save one collection in ten seconds.
 */
const GARBAGE_PERCENT = { memory: 20, speed: 50, saturated: 100 } as const;
/** The share of the time in which the event loop has work. Unlike CPU time, it includes the wait for a core. */
const SATURATED_LOOP = 0.7;
const POLL_MS = 1_000;
/** A stage is quiet again once the process has saved the allowance of this many polls. */
const RECOVERY_POLLS = 2;

/** Sets V8's flags for a daemon. Call it before the rest of the daemon is loaded. */
export function tuneV8(goal: TuningGoal): void {
  // Load these first: once a flag changes, V8 rejects their cached code. The bundler would drop unused imports.
  const load = createRequire(import.meta.url);
  for (const name of BUILT_INS) load(`node:${name}`);
  const { atStart, memory, optimizer } = tuningFor(goal);
  for (const flag of [...atStart, ...memory.quiet, ...optimizer.quiet]) setFlagsFromString(flag);
  const followMemory = followLoad(memory, QUIET_CPU[goal]);
  const followOptimizer = followLoad(optimizer, QUIET_CPU.optimizer);
  let countedMs = 0;
  let loop = performance.eventLoopUtilization();
  const poll = (): void => {
    const { user, system } = process.cpuUsage();
    const usedMs = (user + system) / 1_000 - countedMs;
    countedMs += usedMs;
    followOptimizer(usedMs);
    const isBusy = followMemory(usedMs);
    const { utilization } = performance.eventLoopUtilization(loop);
    loop = performance.eventLoopUtilization();
    if (isBusy && goal === "memory") limitHeap(memory, utilization >= SATURATED_LOOP);
    setTimeout(poll, untilRoundMs(systemClock, POLL_MS)).unref();
  };
  setTimeout(poll, POLL_MS).unref();
}

/** Returns a function that takes the CPU time of the last poll interval, sets the flags, and says whether it is busy. */
function followLoad(
  stage: Stage,
  { burstMs, share }: { readonly burstMs: number; readonly share: number },
): (usedMs: number) => boolean {
  let spareMs = burstMs;
  let isBusy = false;
  return (usedMs) => {
    spareMs = Math.max(0, Math.min(burstMs, spareMs + share * POLL_MS - usedMs));
    if (isBusy ? spareMs >= RECOVERY_POLLS * share * POLL_MS : spareMs === 0) {
      isBusy = !isBusy;
      for (const flag of isBusy ? stage.busy : stage.quiet) setFlagsFromString(flag);
    }
    return isBusy;
  };
}

/**
 * Replaces `--max-semi-space-size`, which works only on the command line and disables the code cache there. A saturated
 * agent is not limited, because it would spend a third of its time on garbage, and never catch up.
 */
function limitHeap({ busy }: Stage, isSaturated: boolean): void {
  setFlagsFromString(
    `--heap-growing-percent=${isSaturated ? GARBAGE_PERCENT.saturated : GARBAGE_PERCENT.memory}`,
  );
  if (!busy.includes(GROW_YOUNG)) return;
  const bytes =
    getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space")?.space_size ?? 0;
  setFlagsFromString(isSaturated || bytes < YOUNG_GENERATION_BYTES ? GROW_YOUNG : HOLD_YOUNG);
}

/** The flags for the running V8, which prints an error for an unknown one. None of them limits the heap. */
export function tuningFor(goal: TuningGoal): Tuning {
  const [major = 0, minor = 0] = process.versions.v8.split(".").map(Number);
  const atStart = [
    `--heap-growing-percent=${GARBAGE_PERCENT[goal]}`,
    // Helper threads shorten a collection of a few megabytes by a millisecond or two, and double its CPU time.
    "--no-parallel-scavenge",
  ];
  const memory: Stage = { quiet: [], busy: [] };
  const optimizer: Stage = { quiet: [], busy: [] };
  // The young generation would grow by 5 to 10 MB during the start, and by 30 MB under load. Early V8 14 lacks the flag.
  if (major < 14 || (major === 14 && minor >= 6)) {
    memory.quiet.push(HOLD_YOUNG);
    memory.busy.push(GROW_YOUNG);
  }
  if (goal === "memory") {
    // Compacts the heap after a peak. Objects that live until a check's next run must not count as long-lived.
    atStart.push("--optimize-for-size", "--no-allocation-site-pretenuring");
    // Each of the four compiler threads keeps the memory of its largest job. The default is 920.
    atStart.push("--max-inlined-bytecode-size-cumulative=300");
  }
  // Versions after Node 20 wait longer before they compile a function to machine code.
  if (major > 11 || minor > 3) return { atStart, memory, optimizer };
  // The optimizing compiler would spend 60 ms and 4 MB on code that rarely runs. It is only delayed: without it, one long
  // task, such as a search in a large response, would block the event loop many times longer.
  atStart.push("--max-bytecode-size-for-early-opt=0");
  optimizer.quiet.push("--ticks-before-optimization=200");
  // With V8's default of 3, it would compile hundreds of functions during a mass failure.
  optimizer.busy.push("--ticks-before-optimization=30");
  if (goal === "memory" && hasBaselineCompiler()) {
    // Baseline machine code and the bytecode of the start take 3 MB, and save an idle process little CPU time.
    atStart.push("--no-sparkplug", "--bytecode-old-age=1");
    memory.busy.push("--sparkplug", "--bytecode-old-age=6");
  }
  return { atStart, memory, optimizer };
}

/** Whether Sparkplug may be switched on. `--jitless` forbids that, and also removes WebAssembly. */
function hasBaselineCompiler(): boolean {
  return "WebAssembly" in globalThis && ["x64", "arm64"].includes(process.arch);
}
