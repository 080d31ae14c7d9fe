/** The setup and the assertions that the scenarios share. */
import assert from "node:assert/strict";

import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { killPod, raiseFirewall, together } from "./host-faults.js";
import type { EndFault } from "./host-faults.js";
import type { SimulatedRedis } from "./redis.js";
import { setUpReplication } from "./run.js";
import { FailoverWorld } from "./world.js";

const LIMIT_MS = 30_000;

export type ThreeServers = readonly [SimulatedRedis, SimulatedRedis, SimulatedRedis];

export async function start(policy: Partial<FailoverPolicy> = {}): Promise<{
  readonly world: FailoverWorld;
  readonly servers: ThreeServers;
  readonly first: number;
}> {
  const world = new FailoverWorld(1);
  world.configure(policy);
  await setUpReplication(world);
  await world.run(3_000);
  const servers = world.servers as unknown as ThreeServers;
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

/** A firewall resets all connections of the host. Redis and its agent then die behind it, so nothing shows the exit. */
export function vanish(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  let revive = world.clock.after(1_000, () => (revive = killPod(world, redis)));
  return together(raiseFirewall(world, redis, "all"), () => revive());
}

/** Partitions the server's host from the coordinators, but not from the other servers. */
export function partitionFromCoordinators({ network, tier }: FailoverWorld, { host }: SimulatedRedis): void {
  for (const { id } of tier.members) {
    network.cut(id, host);
    network.cut(host, id);
  }
}
