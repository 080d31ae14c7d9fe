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

type Tuning = {
  readonly atStart: readonly string[];
  /** Set at the start, and whenever the process has become quiet again. */
  readonly whenQuiet: readonly string[];
  /** Set whenever the process has exceeded `QUIET_CPU`. */
  readonly whenBusy: readonly string[];
};

/**
 * The CPU time that a process may use without counting as busy: a burst, which is more than a start takes, and a share of
 * a core. Wall time would end the quiet phase early on a busy host. It is quiet again once it has saved up a burst.
 */
const QUIET_CPU = { memory: { burstMs: 1_500, share: 0.03 }, speed: { burstMs: 2_500, share: 0.05 } } as const;
/** A busy agent's young generation may double while it is smaller. Every full collection shrinks it again. */
const YOUNG_GENERATION_BYTES = 3 * 2 ** 20;
const GROW_YOUNG = "--semi-space-growth-factor=2";
const HOLD_YOUNG = "--semi-space-growth-factor=1";
const POLL_MS = 1_000;

/** Sets V8's flags for a daemon. Call it before the rest of the daemon is loaded. */
export function tuneV8(goal: TuningGoal): void {
  // Load these first: once a flag changes, V8 rejects their cached code. The bundler would drop unused imports.
  const load = createRequire(import.meta.url);
  for (const name of BUILT_INS) load(`node:${name}`);
  const { atStart, whenQuiet, whenBusy } = tuningFor(goal);
  for (const flag of [...atStart, ...whenQuiet]) setFlagsFromString(flag);
  const { burstMs, share } = QUIET_CPU[goal];
  let [spareMs, countedMs, isBusy] = [burstMs as number, 0, false];
  const poll = (): void => {
    const { user, system } = process.cpuUsage();
    const usedMs = (user + system) / 1_000;
    spareMs = Math.max(0, Math.min(burstMs, spareMs + share * POLL_MS - (usedMs - countedMs)));
    countedMs = usedMs;
    if (spareMs === (isBusy ? burstMs : 0)) {
      isBusy = !isBusy;
      for (const flag of isBusy ? whenBusy : whenQuiet) setFlagsFromString(flag);
    }
    if (isBusy && goal === "memory" && whenBusy.includes(GROW_YOUNG)) limitYoungGeneration();
    setTimeout(poll, untilRoundMs(systemClock, POLL_MS)).unref();
  };
  setTimeout(poll, POLL_MS).unref();
}

/** Replaces `--max-semi-space-size`, which works only on the command line and disables the code cache there. */
function limitYoungGeneration(): void {
  const bytes =
    getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space")?.space_size ?? 0;
  setFlagsFromString(bytes < YOUNG_GENERATION_BYTES ? GROW_YOUNG : HOLD_YOUNG);
}

/** The flags for the running V8, which prints an error for an unknown one. None of them limits the heap. */
export function tuningFor(goal: TuningGoal): Tuning {
  const [major = 0, minor = 0] = process.versions.v8.split(".").map(Number);
  const atStart = [
    // How much garbage the heap may hold on top of the live objects. V8's default is up to 300 %, which costs hundreds
    // of megabytes to save one collection in ten seconds.
    `--heap-growing-percent=${goal === "memory" ? 20 : 50}`,
    // Helper threads shorten a collection of a few megabytes by a millisecond or two, and double its CPU time.
    "--no-parallel-scavenge",
  ];
  const [whenQuiet, whenBusy]: [string[], string[]] = [[], []];
  // The young generation would grow by 5 to 10 MB during the start, and by 30 MB under load. Early V8 14 lacks the flag.
  if (major < 14 || (major === 14 && minor >= 6)) {
    whenQuiet.push(HOLD_YOUNG);
    whenBusy.push(GROW_YOUNG);
  }
  if (goal === "memory") {
    // Compacts the heap after a peak. Objects that live until a check's next run must not count as long-lived.
    atStart.push("--optimize-for-size", "--no-allocation-site-pretenuring");
    // Each of the four compiler threads keeps the memory of its largest job. The default is 920.
    atStart.push("--max-inlined-bytecode-size-cumulative=300");
  }
  // Versions after Node 20 wait longer before they compile a function to machine code.
  if (major > 11 || minor > 3) return { atStart, whenQuiet, whenBusy };
  // The optimizing compiler would spend 60 ms and 4 MB on code that rarely runs. It is only delayed: without it, one long
  // task, such as a search in a large response, would block the event loop many times longer.
  whenQuiet.push("--ticks-before-optimization=200", "--max-bytecode-size-for-early-opt=0");
  whenBusy.push(`--ticks-before-optimization=${process.env["TK"] ?? 3}`, "--max-bytecode-size-for-early-opt=81");
  if (goal === "memory" && hasBaselineCompiler()) {
    // Baseline machine code and the bytecode of the start take 3 MB, and save an idle process little CPU time.
    atStart.push("--no-sparkplug", "--bytecode-old-age=1");
    whenBusy.push("--sparkplug", "--bytecode-old-age=6");
  }
  return { atStart, whenQuiet, whenBusy };
}

/** Whether Sparkplug may be switched on. `--jitless` forbids that, and also removes WebAssembly. */
function hasBaselineCompiler(): boolean {
  return "WebAssembly" in globalThis && ["x64", "arm64"].includes(process.arch);
}
