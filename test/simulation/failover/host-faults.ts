/** Faults of whole hosts. Each function starts one, and returns the function that ends it. */
import type { Firewall } from "./network.js";
import type { SimulatedRedis } from "./redis.js";
import type { FailoverWorld } from "./world.js";

export type EndFault = () => void;

/** A killed pod keeps its network for this long, so its sockets are closed. */
const TEARDOWN_MS = 200;

/** Drops all packets between a host and `others`, by default all hosts. */
export function partition(world: FailoverWorld, host: string, others = world.hosts): EndFault {
  const apply = (change: "cut" | "restore"): void => {
    for (const other of others.filter((each) => each !== host)) {
      world.network[change](host, other);
      world.network[change](other, host);
    }
  };
  apply("cut");
  return () => apply("restore");
}

export function stallRedis({ process }: SimulatedRedis, activity: "stopped" | "stuck" = "stuck"): EndFault {
  process.freeze(activity);
  return () => process.wake();
}

export function stallAgent(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  const agent = world.agentOf(redis);
  agent.process.freeze();
  return () => agent.wake();
}

/** Both processes pause, as in a frozen container. Either may wake first. */
export function stallHost(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  const ends = [stallRedis(redis, "stopped"), stallAgent(world, redis)];
  return together(...(world.random() < 0.5 ? ends : ends.toReversed()));
}

export function raiseFirewall(
  { network }: FailoverWorld,
  { host }: SimulatedRedis,
  firewall: Firewall,
): EndFault {
  network.firewalls.set(host, firewall);
  return () => void network.firewalls.delete(host);
}

/** No socket is closed. */
export function powerOff(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  world.network.power(redis.host, false);
  world.agentOf(redis).kill();
  redis.crash();
  return () => boot(world, redis);
}

/** Redis and its agent are killed together, and their address disappears. */
export function killPod(world: FailoverWorld, redis: SimulatedRedis): EndFault {
  world.agentOf(redis).kill();
  redis.crash();
  const cancel = world.clock.after(TEARDOWN_MS, () => powerOff(world, redis));
  return together(cancel, () => boot(world, redis));
}

/**
 * Another application's Redis responds in place of a dead server. It has taken the `address` of a host that is gone, or
 * only the node's `name`, which the node's agent resolves too.
 */
export function reuseAddress(
  world: FailoverWorld,
  redis: SimulatedRedis,
  what: "address" | "name",
): EndFault {
  const { network, listeners } = world;
  if (what === "address") powerOff(world, redis);
  else redis.crash();
  const foreign = world.startForeignServer(redis, what === "address" ? redis.host : `other-${redis.host}`);
  network.power(foreign.host, true);
  return () => {
    foreign.crash();
    listeners.set(redis.addr, redis);
    boot(world, redis);
  };
}

/** Powers the host on, and starts the processes that are not running. */
export function boot(world: FailoverWorld, redis: SimulatedRedis): void {
  const agent = world.agentOf(redis);
  world.network.power(redis.host, true);
  if (!world.canStart(redis)) return;
  if (redis.process.isDead) redis.start();
  if (agent.process.isDead) agent.start();
}

export function together(...ends: readonly EndFault[]): EndFault {
  return () => {
    for (const end of ends) end();
  };
}
