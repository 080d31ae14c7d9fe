/** The setup and the assertions that the scenarios share. */
import assert from "node:assert/strict";

import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { killPod, raiseFirewall, together } from "./host-faults.js";
import type { EndFault } from "./host-faults.js";
import type { SimulatedRedis } from "./redis.js";
import { FailoverWorld } from "./world.js";

const LIMIT_MS = 30_000;
/** Time for the cluster to become healthy. It covers Redis's `repl-timeout`. */
const RECOVERY_TIMEOUT_MS = 120_000;
/** Once all faults have ended, a primary accepts writes within this time plus one lease. */
const WRITABLE_WITHIN_MS = 15_000;

export type ThreeServers = readonly [SimulatedRedis, SimulatedRedis, SimulatedRedis];

export async function start(policy: Partial<FailoverPolicy> = {}): Promise<{
  readonly world: FailoverWorld;
  readonly servers: ThreeServers;
  readonly first: number;
}> {
  const world = new FailoverWorld(1);
  world.configure(policy);
  const servers = world.servers as unknown as ThreeServers;
  for (const each of servers.slice(1)) world.asStranger(each, "REPLICAOF", ...servers[0].addr.split(":"));
  await runUntilHealthy(world, "at the start");
  await world.run(3_000);
  return { world, servers, first: servers[0].entries[0]?.write ?? 0 };
}

export function assertHasWrite(write: number, servers: readonly SimulatedRedis[]): void {
  for (const { addr, entries } of servers)
    assert.ok(
      entries.some((each) => each.write === write),
      `${addr} has lost a write`,
    );
}

export async function runUntil(
  world: FailoverWorld,
  everyMs: number,
  condition: () => boolean,
): Promise<void> {
  const limitMs = world.clock.monotonicMs() + LIMIT_MS;
  while (!condition()) {
    assert.ok(world.clock.monotonicMs() < limitMs, `timed out waiting for: ${String(condition)}`);
    await world.run(everyMs);
  }
}

/** Runs until one server accepts writes and all others replicate from it. No operator helps. */
export async function runUntilHealthy(world: FailoverWorld, when: string): Promise<void> {
  const startedMs = world.clock.monotonicMs();
  let writableMs = startedMs;
  do {
    await world.run(200);
    const nowMs = world.clock.monotonicMs();
    const state = [world.unhealthyReason, ...world.problems].join("; ");
    if (world.committedPrimary?.takesWrites === true) writableMs = nowMs;
    assert.ok(nowMs - startedMs < RECOVERY_TIMEOUT_MS, `the cluster is not healthy ${when}: ${state}`);
    assert.ok(nowMs - writableMs < WRITABLE_WITHIN_MS + world.downAfterMs, `no writes ${when}: ${state}`);
  } while (world.unhealthyReason !== "");
}

/** The agent is killed as a firewall resets the connections of Redis. Redis then dies behind it, so nothing shows the exit. */
export function vanish(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  let revive = world.clock.after(1_000, () => (revive = killPod(world, redis)));
  world.agentOf(redis).kill();
  return together(raiseFirewall(world, redis, "redis"), () => revive());
}

/** Partitions the server's host from the coordinators, but not from the other servers. */
export function partitionFromCoordinators({ network, tier }: FailoverWorld, { host }: SimulatedRedis): void {
  for (const { id } of tier.members) {
    network.cut(id, host);
    network.cut(host, id);
  }
}
