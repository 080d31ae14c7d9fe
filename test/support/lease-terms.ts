/** A primary gets its lease before its replicas become promotable, so a test must wait for both before a fault. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "./until.js";
import type { FencingMemory } from "../../agent/state-store.js";

/** The output of `duckctl failovers check` once a replica is eligible and the leader awaits no confirmation. */
export const READY_FOR_FAILOVER = /^(?![^]*has not saved)[^]*Would promote: \d/;

/** Waits until the agent has stored lease terms that name all these replicas. */
export async function untilWatched(stateDir: string, replicas: readonly string[]): Promise<void> {
  await until(
    () =>
      fencingMemories(stateDir).some(({ terms }) =>
        replicas.every((addr) => terms?.watched[addr] !== undefined),
      ),
    `the primary's agent watches ${replicas.join(" and ")}`,
  );
}

/** What an agent has stored about each of its Redis servers. Empty before its first assignment. */
export function fencingMemories(stateDir: string): readonly FencingMemory[] {
  try {
    const text = readFileSync(join(stateDir, "assignment.json"), "utf8");
    return Object.values((JSON.parse(text) as { fencing: Record<string, FencingMemory> }).fencing);
  } catch {
    return [];
  }
}
