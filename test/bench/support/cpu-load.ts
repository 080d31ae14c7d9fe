import { cpus } from "node:os";

/** Returns a function that gives the machine's CPU use since this call, in percent of all cores. */
export function watchCpuLoad(): () => number {
  const idleMs = (): number => cpus().reduce((sum, { times }, _at, all) => sum + times.idle / all.length, 0);
  const [startedMs, idleBeforeMs] = [performance.now(), idleMs()];
  return () => Math.round(100 * (1 - (idleMs() - idleBeforeMs) / (performance.now() - startedMs)));
}
