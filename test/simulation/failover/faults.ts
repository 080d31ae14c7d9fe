import type { Random } from "../../../common/random.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import type { SimulatedRedis } from "./redis.js";
import type { World } from "./world.js";

/** Each strikes once, and ends by itself. */
export const FAULTS = {
  /** A server stands still: a slow disk, a debugger, SIGSTOP. */
  freeze: (world) => {
    const redis = pick(world.random, world.servers);
    redis.process.freeze();
    until(world, redis, [0, 6_000], () => redis.process.wake());
    return redis.addr;
  },
  /** A whole host stands still, and goes on as if nothing had been. */
  freezeHost: (world) => {
    const redis = pick(world.random, world.servers);
    const agent = world.agentOf(redis);
    redis.process.freeze();
    agent.process.freeze();
    until(world, redis, [100, 8_000], () => {
      // Whoever wakes first.
      if (world.random() < 0.5) redis.process.wake();
      agent.wake();
      redis.process.wake();
    });
    return redis.addr;
  },
  crash: (world) => {
    const redis = pick(world.random, world.servers);
    crash(world, redis);
    return redis.addr;
  },
  /** A host loses its power: nobody is told. */
  powerLoss: (world) => {
    const redis = pick(world.random, world.servers);
    const agent = world.agentOf(redis);
    world.network.power(redis.host, false);
    redis.crash();
    agent.kill();
    until(world, redis, [500, 6_000], () => {
      world.network.power(redis.host, true);
      if (agent.process.isDead) agent.start();
      start(world, redis);
    });
    return redis.addr;
  },
  agentCrash: (world) => {
    const redis = pick(world.random, world.servers);
    const agent = world.agentOf(redis);
    agent.kill();
    until(world, redis, [50, 1_500], () => {
      if (agent.process.isDead && world.network.isOn(redis.host)) agent.start();
    });
    return redis.addr;
  },
  /** A server's host is cut off from some others, in one direction or both. */
  cut: (world) => {
    const { random, network, servers, tier } = world;
    const redis = pick(random, servers);
    const hosts = [...servers.map(({ host }) => host), ...tier.members.map(({ id }) => id)];
    const kind = pick(random, ["all", "coordinators", "some"] as const);
    const chosen = hosts.filter(
      (host) =>
        host !== redis.host &&
        (kind === "all" || (kind === "some" ? random() < 0.5 : tier.members.some(({ id }) => id === host))),
    );
    const direction = pick(random, ["both", "in", "out"] as const);
    for (const host of chosen) {
      if (direction !== "out") network.cut(host, redis.host);
      if (direction !== "in") network.cut(redis.host, host);
    }
    until(world, redis, [100, 8_000], () => {
      for (const host of chosen) {
        network.mend(host, redis.host);
        network.mend(redis.host, host);
      }
    });
    return `${redis.host} from ${chosen.join()} (${direction})`;
  },
  cutCoordinator: (world) => {
    const { random, network, servers, tier } = world;
    const { member } = coordinator(world);
    const others = tier.members.filter((each) => each !== member).map(({ id }) => id);
    const isAlone = random() < 0.5;
    const hosts = isAlone ? [...others, ...servers.map(({ host }) => host)] : others;
    for (const host of hosts) {
      network.cut(host, member.id);
      network.cut(member.id, host);
    }
    after(world, [200, 8_000], () => {
      for (const host of hosts) {
        network.mend(host, member.id);
        network.mend(member.id, host);
      }
    });
    return `${member.id} from ${hosts.join()}`;
  },
  freezeCoordinator: (world) => {
    const { member } = coordinator(world);
    member.process.freeze();
    after(world, [20, 5_000], () => member.process.wake());
    return member.id;
  },
  crashCoordinator: (world) => {
    const chosen = coordinator(world);
    const { member } = chosen;
    member.process.kill();
    after(world, [100, 3_000], () => {
      if (!member.process.isDead) return;
      member.restart();
      chosen.start();
    });
    return member.id;
  },
  /** A server closes the connections of its clients. */
  hangUp: (world) => {
    const redis = pick(world.random, world.servers);
    world.asStranger(redis, "CLIENT", "KILL", "TYPE", "normal");
    return redis.addr;
  },
  /** Somebody gives a server another role by hand. */
  stranger: (world) => {
    const { random, servers } = world;
    const redis = pick(random, servers);
    const other = pick(random, servers);
    if (random() < 0.6 || other === redis) world.asStranger(redis, "REPLICAOF", "NO", "ONE");
    else world.asStranger(redis, "REPLICAOF", ...other.addr.split(":"));
    return redis.addr;
  },
  promote: (world) => {
    const { addr } = pick(world.random, world.servers);
    world.promote(addr);
    return addr;
  },
} satisfies Record<string, (world: World) => string>;

export type FaultName = keyof typeof FAULTS;

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random() * items.length)] as T;
}

/** Everything that still stands still, is away or cut off comes back. */
export function heal(world: World): void {
  world.network.heal();
  for (const redis of world.servers) {
    const agent = world.agentOf(redis);
    redis.process.wake();
    if (redis.process.isDead) redis.start(redis.entries.length);
    if (agent.process.isDead) agent.start();
    else if (!agent.process.isRunning) agent.wake();
  }
  for (const each of world.coordinators) {
    each.member.process.wake();
    if (!each.member.process.isDead) continue;
    each.member.restart();
    each.start();
  }
}

function crash(world: World, redis: SimulatedRedis): void {
  redis.crash();
  until(world, redis, [20, 4_000], () => start(world, redis));
}

/** With all that it had, with what an earlier copy holds, or with nothing. */
function start(world: World, redis: SimulatedRedis): void {
  if (!redis.process.isDead) return;
  // Nobody would keep it from giving what it finds to its replicas.
  if (!world.agentOf(redis).process.isRunning) return after(world, [50, 50], () => start(world, redis));
  const { length } = redis.entries;
  const chance = world.random();
  redis.start(chance < 0.4 ? length : chance < 0.7 ? Math.floor(length * world.random()) : 0);
}

/** Often the one that leads. */
function coordinator({ random, coordinators, tier }: World): SimulatedCoordinator {
  const leader = coordinators.find(({ member }) => member === tier.leader);
  return leader !== undefined && random() < 0.7 ? leader : pick(random, coordinators);
}

function until(
  world: World,
  { host }: SimulatedRedis,
  range: readonly [number, number],
  end: () => void,
): void {
  world.disturb(host, false);
  after(world, range, () => {
    end();
    world.disturb(host, true);
  });
}

/** Short ones are more frequent. */
function after(world: World, [fromMs, toMs]: readonly [number, number], end: () => void): void {
  world.clock.after(fromMs + world.random() ** 2 * (toMs - fromMs), end);
}
