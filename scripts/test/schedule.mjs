/**
 * Decides when each part starts. Within a lane the longest part starts first, so that it does not run alone at the end.
 *
 * - check: the static checks, before everything else.
 * - exclusive: one at a time, before the shared lane.
 * - shared: tests that spend much of their time waiting for servers, several per core.
 * - browser: one at a time, in one of the places of the shared lane.
 * - idle: tests that use almost no CPU time. One at a time, in addition to the shared lane.
 * - background: pure computation without deadlines. It runs at the lowest priority, on the CPU time that is left over.
 */
import { availableParallelism } from "node:os";

/** @typedef {import("./parts.mjs").Part} Part */

/** More only overloads the machine: two already keep a core busy. */
const SHARED_PER_CORE = 2;

/**
 * @param {readonly Part[]} parts
 * @param {object} options
 * @param {(part: Part) => Promise<void>} options.run
 * @param {AbortSignal} options.signal No part starts after it aborts.
 * @param {Promise<void>} [options.installed] Tests that start servers wait for it.
 * @param {number} [options.cores]
 */
export async function schedule(parts, { run, signal, installed, cores = availableParallelism() }) {
  const waiting = new Set(parts.toSorted((left, right) => right.seconds - left.seconds));
  /** @param {Part["lane"]} lane @param {number} concurrency */
  const drain = async (lane, concurrency) => {
    const work = async () => {
      for (const part of waiting) {
        if (part.lane !== lane) continue;
        waiting.delete(part);
        if (lane !== "check" && lane !== "background") await installed;
        if (!signal.aborted) await run(part);
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
  };
  const drainServers = () =>
    Promise.all([
      drain("browser", 1).then(() => drain("shared", 1)),
      drain("shared", SHARED_PER_CORE * cores - 1),
      drain("idle", 1),
    ]);
  await drain("check", cores);
  await Promise.all([drain("background", cores), drain("exclusive", 1).then(drainServers)]);
}
