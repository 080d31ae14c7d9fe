import { SAVE_MS } from "./agent.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import { after, pick, disturbUntil } from "./fault-timing.js";
import { freezeLeader, stopCoordinators } from "./harmless-faults.js";
import {
  TEARDOWN_MS,
  boot,
  killPod,
  partition,
  powerOff,
  raiseFirewall,
  reuseAddress,
  stallAgent,
  stallHost,
  stallRedis,
  together,
} from "./host-faults.js";
import type { EndFault } from "./host-faults.js";
import { TRANSFER_MS } from "./redis.js";
import type { SimulatedRedis } from "./redis.js";
import { restart, restartCoordinator, restartSeveral } from "./restarts.js";
import type { FailoverWorld } from "./world.js";

export const DOWN_AFTER_MS = [1_000, 1_000, 5_000, 5_000, 5_000, 12_000];

/** Each fault ends by itself, and returns a description for the trace. */
export const FAILOVER_FAULTS = {
  /** A server hangs: a slow disk, a debugger, SIGSTOP. */
  freeze: onHost((world, redis) => stallRedis(redis, pick(world.random, ["stopped", "stuck"] as const))),
  freezeAgent: onHost(stallAgent),
  freezeHost: onHost(stallHost),
  /** A paused virtual machine does not even accept connections. */
  pauseMachine: onHost((world, redis) => together(partition(world, redis.host), stallHost(world, redis))),
  /** Redis waits for network storage while its host is partitioned. Either may end first. */
  stallAndPartition: onHost((world, redis) => {
    disturbUntil(world, redis, [world.downAfterMs, world.faultMaxMs], stallRedis(redis));
    return partition(world, redis.host);
  }),
  /** The server's host also runs the leader. */
  loseHostWithLeader: onHost((world, redis) =>
    together(freezeLeader(world), pick(world.random, [powerOff, stallHost])(world, redis)),
  ),
  firewall: onHost((world, redis) =>
    raiseFirewall(world, redis, pick(world.random, ["redisConnect", "redis", "all"] as const)),
  ),
  killPod: onHost(killPod),
  /** A server vanishes, and another application's Redis gets its address or its name for a while. */
  reuseAddress: (world) => {
    const redis = victim(world);
    const what = pick(world.random, ["address", "address", "name"] as const);
    if (what === "name") redis.crash();
    else pick(world.random, [powerOff, killPod])(world, redis);
    disturbUntil(world, redis, [2 * TEARDOWN_MS, world.faultMaxMs], () => {
      if (!redis.process.isDead || world.listeners.get(redis.addr) !== redis) return boot(world, redis);
      disturbUntil(world, redis, [2_000, world.faultMaxMs], reuseAddress(world, redis, what));
    });
    return `${redis.addr} (${what})`;
  },
  slowAgentDisk: onHost((world, redis) => {
    const agent = world.agentOf(redis);
    agent.saveMs = 1_500;
    return () => void (agent.saveMs = SAVE_MS);
  }),
  maintenance: onHost((world, redis) => {
    world.setMaintenance(redis, true);
    return () => world.setMaintenance(redis, false);
  }),
  changeDownAfter: (world) => {
    const downAfterMs = pick(world.random, DOWN_AFTER_MS);
    world.configure({ downAfterMs });
    return `${downAfterMs} ms`;
  },
  /** Monitoring resets the statistics, which include the count of failsafe queries. */
  resetStats: (world) => {
    for (const redis of world.servers) world.asStranger(redis, "CONFIG", "RESETSTAT");
    return "";
  },
  stopCoordinators: (world) => {
    after(world, [1_000, world.faultMaxMs], stopCoordinators(world.coordinators));
    return "";
  },
  crash: (world) => restart(world, victim(world), { how: "crash" }),
  shutdown: (world) => restart(world, victim(world), { how: "shutdown" }),
  powerLoss: (world) => restart(world, victim(world), { how: "powerLoss" }),
  restartSeveral,
  /** One or all replicas lose their link, while the coordinators reach every server. The primary may then restart. */
  brokenLink: (world) => {
    const { random, network } = world;
    const primary = primaryOf(world);
    const replicas = someReplicas(world, primary);
    // With dropped packets INFO reports the link as up until `repl-timeout`.
    const isSilent = random() < 0.5;
    const setBroken = (isBroken: boolean): void => {
      for (const replica of replicas) {
        if (isSilent) {
          network[isBroken ? "cut" : "restore"](primary.host, replica.host);
          network[isBroken ? "cut" : "restore"](replica.host, primary.host);
        } else {
          replica.isLinkRejected = isBroken;
          if (isBroken) replica.process.run(() => replica.replication.disconnect());
        }
      }
    };
    const durationMs = 2_000 + random() ** 3 * 58_000;
    setBroken(true);
    after(world, [durationMs, durationMs], () => setBroken(false));
    if (random() < 0.6) restartLater(world, primary, durationMs * (1 - random() ** 2));
    return `${addrsOf(replicas)} for ${Math.round(durationMs)} ms (${isSilent ? "dropped" : "rejected"})`;
  },
  /** One or all replicas are replaced by empty servers, and their first sync is slow. The primary may restart during it. */
  slowFirstSync: (world) => {
    const { random } = world;
    const primary = primaryOf(world);
    const replicas = someReplicas(world, primary);
    const transferMs = 1_000 + random() ** 2 * 9_000;
    primary.transferMs = transferMs;
    after(world, [2 * transferMs, 2 * transferMs], () => (primary.transferMs = TRANSFER_MS));
    for (const replica of replicas) restart(world, replica, { how: "crash", isWiped: true, downMaxMs: 200 });
    if (random() < 0.7) restartLater(world, primary, 500 + random() * transferMs);
    return `${addrsOf(replicas)} for ${Math.round(transferMs)} ms or more`;
  },
  /** The primary runs a slow script, in rare cases for longer than `busy_timeout`. */
  busy: (world) => {
    const primary = primaryOf(world);
    const durationMs = 1_000 + world.random() ** 4 * 39_000;
    world.runScript(primary, durationMs);
    world.faultsEndMs = Math.max(world.faultsEndMs, primary.nowMs + durationMs);
    return `${primary.addr} for ${Math.round(durationMs)} ms`;
  },
  agentCrash: (world) => {
    const redis = victim(world);
    const agent = world.agentOf(redis);
    agent.kill();
    disturbUntil(world, redis, [50, pick(world.random, [1_500, world.faultMaxMs])], () => {
      if (agent.process.isDead && world.canStart(redis)) agent.start();
    });
    return redis.addr;
  },
  /** A server's host is partitioned from some others, in one direction or both. */
  cut: (world) => {
    const { random, network, hosts, tier } = world;
    const redis = victim(world);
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
    disturbUntil(world, redis, [100, world.faultMaxMs], () => {
      for (const host of chosen) {
        network.restore(host, redis.host);
        network.restore(redis.host, host);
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
    after(world, [200, world.faultMaxMs], () => {
      for (const host of hosts) {
        network.restore(host, member.id);
        network.restore(member.id, host);
      }
    });
    return `${member.id} from ${hosts.join()}`;
  },
  freezeCoordinator: (world) => {
    const { member } = coordinator(world);
    member.process.freeze();
    after(world, [20, world.faultMaxMs], () => member.process.wake());
    return member.id;
  },
  crashCoordinator: (world) => {
    const chosen = coordinator(world);
    restartCoordinator(world, chosen);
    return chosen.member.id;
  },
  /** A server closes the connections of its clients. */
  hangUp: (world) => {
    const redis = victim(world);
    world.asStranger(redis, "CLIENT", "KILL", "TYPE", "normal");
    return redis.addr;
  },
  /** A stranger changes a server's role by hand. */
  stranger: (world) => {
    const { random, servers } = world;
    const redis = pick(random, servers);
    const other = pick(random, servers);
    if (random() < 0.6 || other === redis) world.asStranger(redis, "REPLICAOF", "NO", "ONE");
    else world.asStranger(redis, "REPLICAOF", ...other.addr.split(":"));
    return redis.addr;
  },
  promote: (world) => {
    const { addr } = victim(world);
    world.promote(addr);
    return addr;
  },
} satisfies Record<string, (world: FailoverWorld) => string>;

export type FailoverFaultName = keyof typeof FAILOVER_FAULTS;

/** Resumes, restarts and reconnects everything. */
export function heal(world: FailoverWorld): void {
  world.network.heal();
  for (const redis of world.servers) {
    const agent = world.agentOf(redis);
    redis.process.wake();
    redis.isLinkRejected = false;
    redis.transferMs = TRANSFER_MS;
    agent.wake();
    boot(world, redis);
  }
  for (const each of world.coordinators) {
    each.member.process.wake();
    each.restart();
  }
}

/** Applies a fault to one host for a random time. */
function onHost(start: (world: FailoverWorld, redis: SimulatedRedis) => EndFault) {
  return (world: FailoverWorld): string => {
    const redis = victim(world);
    disturbUntil(world, redis, [20, world.faultMaxMs], start(world, redis));
    return redis.addr;
  };
}

/** The primary in about half of the cases. */
function victim(world: FailoverWorld): SimulatedRedis {
  return world.random() < 0.3 ? primaryOf(world) : pick(world.random, world.servers);
}

function primaryOf({ committedPrimary, random, servers }: FailoverWorld): SimulatedRedis {
  return committedPrimary ?? pick(random, servers);
}

function someReplicas(
  { random, servers }: FailoverWorld,
  primary: SimulatedRedis,
): readonly SimulatedRedis[] {
  const replicas = servers.filter((redis) => redis !== primary);
  return random() < 0.6 ? replicas : [pick(random, replicas)];
}

function restartLater(world: FailoverWorld, redis: SimulatedRedis, delayMs: number): void {
  after(world, [delayMs, delayMs], () => world.note("fault", "restart", restart(world, redis)));
}

function addrsOf(servers: readonly SimulatedRedis[]): string {
  return servers.map(({ addr }) => addr).join();
}

/** Usually the leader. */
function coordinator({ random, coordinators, tier }: FailoverWorld): SimulatedCoordinator {
  const leader = coordinators.find(({ member }) => member === tier.leader);
  return leader !== undefined && random() < 0.7 ? leader : pick(random, coordinators);
}
