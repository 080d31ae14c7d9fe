/** Single faults that do not end. Automatic failover must replace a primary that has one, within a bound. */
import { must } from "../../support/violation.js";
import { killPod, partition, powerOff, raiseFirewall, stallRedis, together } from "./host-faults.js";
import type { EndFault } from "./host-faults.js";
import type { SimulatedRedis } from "./redis.js";
import type { FailoverWorld } from "./world.js";

export type LastingFault = readonly [
  evidence: "proof" | "silence" | "presumption",
  start: (world: FailoverWorld, redis: SimulatedRedis) => EndFault,
];

/** The default of `presume_dead_after`. */
export const PRESUME_DEAD_MS = 10_000;

export const LASTING_FAULTS = {
  "its process exits": [
    "proof",
    (_world, redis) => {
      redis.crash();
      return () => redis.start();
    },
  ],
  "its process hangs": ["silence", (_world, redis) => stallRedis(redis)],
  "its host loses power": ["silence", powerOff],
  "its host is partitioned": ["silence", (world, { host }) => partition(world, host)],
  "it stalls while its host is partitioned": [
    "silence",
    (world, redis) => together(stallRedis(redis), partition(world, redis.host)),
  ],
  "a firewall resets all its connections": [
    "presumption",
    (world, redis) => raiseFirewall(world, redis, "all"),
  ],
  "it vanishes with its agent": ["presumption", killPod],
} satisfies Record<string, LastingFault>;

/** How long the leader has to wait before it may replace the primary. */
export function patienceMs({ downAfterMs }: FailoverWorld, [evidence]: LastingFault): number {
  if (evidence === "proof") return 0;
  return Math.max(downAfterMs, 1_200) + (evidence === "presumption" ? PRESUME_DEAD_MS : 0);
}

/** Runs until the committed primary is another server than `lost`, and accepts writes. @throws Violation */
export async function runUntilReplaced(
  world: FailoverWorld,
  lost: SimulatedRedis,
  limitMs: number,
): Promise<void> {
  const untilMs = lost.nowMs + limitMs;
  while (world.committedPrimary === lost || world.committedPrimary?.takesWrites !== true) {
    must(
      lost.nowMs < untilMs,
      "a single fault needs no operator",
      () =>
        `no primary ${Math.round(limitMs)} ms after the loss of ${lost.addr}: ${world.problems.join("; ")}`,
    );
    await world.run(100);
  }
}
