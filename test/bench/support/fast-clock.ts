import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

import { until } from "../../support/until.js";

export type FastClock = {
  /** Start every program with this environment. They then share one clock, regardless of their start times. */
  readonly env: Readonly<Record<string, string>>;
  /** A program's heap size after a full garbage collection, in bytes. */
  readonly heapOf: (pid: number) => Promise<number>;
  /** How far the programs' clock is ahead of real time. */
  readonly aheadMs: () => number;
};

/** Timers up to this length, such as heartbeats and timeouts, are not shortened. */
const UNSCALED_TIMER_MAX_MS = 60_000;
/** Longer timers are never shortened below this. */
const SCALED_TIMER_MIN_MS = 1_000;

/**
 * Accelerates time for several programs. Their wall and monotonic clocks all jump forward by `byMs` every `everyMs`, as
 * if all hosts were suspended and resumed together. Between jumps time passes normally, so heartbeats, elections and
 * checks work. Long timers are shortened in proportion. The programs write their heap sizes to `folder`.
 */
export function fastClock(options: {
  readonly folder: string;
  readonly everyMs: number;
  readonly byMs: number;
}): FastClock {
  const { folder, everyMs, byMs } = options;
  const startMs = Date.now();
  // Preloaded into each program.
  const code = `
import { writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import promised from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const Real = Date;
const monotonic = performance.now.bind(performance);
let leaps = 0;
const aheadMs = () => {
  leaps = Math.max(leaps, Math.floor((Real.now() - ${startMs}) / ${everyMs}));
  return leaps * ${byMs};
};
globalThis.Date = class Date extends Real {
  constructor(...args) {
    if (args.length === 0) super(Real.now() + aheadMs());
    else super(...args);
  }
  static now() {
    return Real.now() + aheadMs();
  }
};
Object.defineProperty(performance, "now", { value: () => monotonic() + aheadMs() });
const sooner = (ms) => (ms > ${UNSCALED_TIMER_MAX_MS} ? Math.max(${SCALED_TIMER_MIN_MS}, (ms * ${everyMs}) / ${everyMs + byMs}) : ms);
const { setTimeout: once, setInterval: again } = globalThis;
globalThis.setTimeout = (callback, ms, ...args) => once(callback, sooner(ms), ...args);
globalThis.setInterval = (callback, ms, ...args) => again(callback, sooner(ms), ...args);
const { setTimeout: sleep } = promised;
promised.setTimeout = (ms, ...args) => sleep(sooner(ms), ...args);
syncBuiltinESMExports();

setFlagsFromString("--expose_gc");
const collect = runInNewContext("gc");
process.on("SIGUSR2", () => {
  collect();
  writeFileSync(${JSON.stringify(folder)} + "/heap-" + process.pid, String(process.memoryUsage().heapUsed));
});
`;
  return {
    env: { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(code)}` },
    heapOf: async (pid) => {
      const file = join(folder, `heap-${pid}`);
      rmSync(file, { force: true });
      process.kill(pid, "SIGUSR2");
      return until(() => {
        try {
          return Number(readFileSync(file, "utf8")) || null;
        } catch {
          return null;
        }
      }, `the heap size of process ${pid}`);
    },
    aheadMs: () => Math.floor((Date.now() - startMs) / everyMs) * byMs,
  };
}
