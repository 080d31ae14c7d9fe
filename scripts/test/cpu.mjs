import { readFileSync } from "node:fs";

/** The unit of times in /proc. */
const TICKS_PER_SECOND = 100;

/** Returns a function that gives the CPU seconds since its last call, of this process and its finished children. */
export function cpuMeter() {
  let countedTicks = 0;
  return () => {
    const fields = readFileSync("/proc/self/stat", "utf8")
      .replace(/^.*\) /s, "")
      .split(" ");
    const before = countedTicks;
    // `utime`, `stime`, `cutime` and `cstime` in proc(5).
    countedTicks = fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
    return (countedTicks - before) / TICKS_PER_SECOND;
  };
}
