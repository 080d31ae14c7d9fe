/**
 * Decides when each part starts. Within a lane the longest part starts first, so that it does not run alone at the end.
 *
 * - exclusive: one at a time, before the shared lane.
 * - shared: tests that spend much of their time waiting for servers, several per core.
 * - background: pure computation without deadlines. It runs at the lowest priority, on the CPU time that is left over.
 */
import { availableParallelism } from "node:os";

/** @typedef {import("./parts.mjs").Part} Part */

/** More only overloads the machine: two already keep a core busy. */
const SHARED_PER_CORE = 2;

/**
 * @param {readonly Part[]} parts
 * @param {object} options
 * @param {Readonly<Record<string, number>>} options.seconds Recorded durations. A part without one starts first.
 * @param {(part: Part) => Promise<void>} options.run
 * @param {AbortSignal} options.signal No part starts after it aborts.
 * @param {number} [options.cores]
 */
export async function schedule(parts, { seconds, run, signal, cores = availableParallelism() }) {
  /** @param {Part} part */
  const expected = ({ name }) => seconds[name] ?? Number.MAX_SAFE_INTEGER;
  const ordered = parts.toSorted((left, right) => expected(right) - expected(left));
  /** @param {Part["lane"]} lane @param {number} concurrency */
  const drain = async (lane, concurrency) => {
    const queue = ordered.filter((part) => part.lane === lane);
    const work = async () => {
      for (let part = queue.shift(); part !== undefined && !signal.aborted; part = queue.shift())
        await run(part);
    };
    await Promise.all(Array.from({ length: concurrency }, work));
  };
  await Promise.all([
    drain("background", cores),
    drain("exclusive", 1).then(() => drain("shared", SHARED_PER_CORE * cores)),
  ]);
}
