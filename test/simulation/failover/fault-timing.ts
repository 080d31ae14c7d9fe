import type { Random } from "../../../common/async/random.js";
import type { SimulatedRedis } from "./redis.js";
import type { FailoverWorld } from "./world.js";

type RangeMs = readonly [from: number, to: number];

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random() * items.length)] as T;
}

/** Marks the server's host as disturbed until `end` has run. */
export function disturbUntil(
  world: FailoverWorld,
  { host }: SimulatedRedis,
  range: RangeMs,
  end: () => void,
): void {
  world.disturb(host, false);
  after(world, range, () => {
    world.note("fault", "ends", host);
    end();
    world.disturb(host, true);
  });
}

/** Runs the next step of a fault after a random delay. Short delays are more frequent. */
export function after(world: FailoverWorld, [fromMs, toMs]: RangeMs, step: () => void): void {
  const delayMs = fromMs + world.random() ** 2 * (toMs - fromMs);
  world.faultsEndMs = Math.max(world.faultsEndMs, world.clock.monotonicMs() + delayMs);
  world.clock.after(delayMs, step);
}
