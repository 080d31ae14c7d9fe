/** Faults that clients of the primary must not notice with a `down_after` of 5 s or more, except as a delay. */
import { must } from "../../support/violation.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import {
  partition,
  powerOff,
  raiseFirewall,
  stallAgent,
  stallHost,
  stallRedis,
  together,
} from "./host-faults.js";
import type { EndFault } from "./host-faults.js";
import type { SimulatedRedis } from "./redis.js";
import type { FailoverWorld } from "./world.js";

type Roles = { readonly primary: SimulatedRedis; readonly replica: SimulatedRedis };
export type HarmlessFault = readonly [maxMs: number, start: (world: FailoverWorld, roles: Roles) => EndFault];

const SHORT_MS = 3_000;
/** systemd waits a second, and the agent needs less than another to start. */
const RESTART_MS = 2_000;
/** Stands for any duration. */
const LONG_MS = 12_000;
/** Longer than a lease of 5 s that began during the fault. */
const AFTERMATH_MS = 6_000;

export const HARMLESS_FAULTS = {
  "the leader freezes": [LONG_MS, freezeLeader],
  "the leader restarts": [LONG_MS, (world) => stopCoordinators(leaderOf(world))],
  "the coordinators lose their quorum": [LONG_MS, (world) => stopCoordinators(world.coordinators.slice(1))],
  "all coordinators stop": [LONG_MS, (world) => stopCoordinators(world.coordinators)],
  "the coordinators' disks are slow": [
    LONG_MS,
    ({ tier }) => {
      tier.fsyncMs = 1_500;
      return () => void (tier.fsyncMs = 0);
    },
  ],
  "a host with a replica loses power": [LONG_MS, (world, { replica }) => powerOff(world, replica)],
  "a host with the leader and a replica loses power": [
    LONG_MS,
    (world, { replica }) => together(freezeLeader(world), powerOff(world, replica)),
  ],
  "a host with the leader and a replica pauses": [
    LONG_MS,
    (world, { replica }) => together(freezeLeader(world), stallHost(world, replica)),
  ],
  "the primary's agent pauses": [LONG_MS, (world, { primary }) => stallAgent(world, primary)],
  "the primary's agent restarts": [RESTART_MS, (world, { primary }) => stopAgents(world, [primary])],
  "the agents stop, and then the coordinators": [
    LONG_MS,
    (world) => inTurn(world, stopAgents(world, world.servers), () => stopCoordinators(world.coordinators)),
  ],
  "the coordinators stop, and then the agents": [
    LONG_MS,
    (world) => inTurn(world, stopCoordinators(world.coordinators), () => stopAgents(world, world.servers)),
  ],
  "the primary's host pauses": [SHORT_MS, (world, { primary }) => stallHost(world, primary)],
  "the primary's disk stalls": [SHORT_MS, (_world, { primary }) => stallRedis(primary)],
  "the primary has no network": [SHORT_MS, (world, { primary }) => partition(world, primary.host)],
  "no host has a network": [
    SHORT_MS,
    (world) => together(...world.hosts.map((host) => partition(world, host))),
  ],
  "the primary is partitioned from the coordinators": [
    LONG_MS,
    (world, { primary }) =>
      partition(
        world,
        primary.host,
        world.tier.members.map(({ id }) => id),
      ),
  ],
  "a firewall refuses new connections to the primary": [
    LONG_MS,
    (world, { primary }) => raiseFirewall(world, primary, "redisConnect"),
  ],
  "5% of all packets are lost": [
    LONG_MS,
    ({ network }) => {
      network.lossRate = 0.05;
      return () => void (network.lossRate = 0);
    },
  ],
  "the primary is 80 ms away": [LONG_MS, (world, { primary }) => moveAway(world, primary, 80)],
  "a replica is 110 ms away and all coordinators stop": [
    LONG_MS,
    (world, { replica }) => together(moveAway(world, replica, 110), stopCoordinators(world.coordinators)),
  ],
} satisfies Record<string, HarmlessFault>;

/** Runs one fault in a healthy cluster. @throws Violation if the primary refuses a write or closes a connection. */
export async function runHarmless(world: FailoverWorld, [durationMs, start]: HarmlessFault): Promise<void> {
  const primary = world.committedPrimary as SimulatedRedis;
  const replica = world.servers.find((each) => each !== primary && each.process.isRunning) as SimulatedRedis;
  const { interruptions } = primary;
  const end = start(world, { primary, replica });
  await world.run(durationMs);
  end();
  await world.run(AFTERMATH_MS);
  must(
    primary.interruptions === interruptions && world.committedPrimary === primary,
    "a harmless fault interrupts no client",
    () => `${primary.addr} was fenced, paused or replaced`,
  );
}

export function stopCoordinators(coordinators: readonly SimulatedCoordinator[]): EndFault {
  for (const { member } of coordinators) member.process.kill();
  return together(...coordinators.map((coordinator) => () => coordinator.restart()));
}

export function freezeLeader({ tier }: FailoverWorld): EndFault {
  const process = tier.leader?.process;
  process?.freeze();
  return () => process?.wake();
}

function leaderOf({ coordinators, tier }: FailoverWorld): readonly SimulatedCoordinator[] {
  return coordinators.filter(({ member }) => member === tier.leader);
}

function stopAgents(world: FailoverWorld, servers: readonly SimulatedRedis[]): EndFault {
  const agents = servers.map((redis) => world.agentOf(redis)).filter(({ process }) => !process.isDead);
  for (const agent of agents) agent.kill();
  return together(...agents.map((agent) => () => agent.start()));
}

function inTurn({ clock }: FailoverWorld, endFirst: EndFault, startSecond: () => EndFault): EndFault {
  let endSecond = clock.after(4_000, () => (endSecond = startSecond()));
  return together(endFirst, () => endSecond());
}

function moveAway({ network }: FailoverWorld, { host }: SimulatedRedis, delayMs: number): EndFault {
  network.distancesMs.set(host, delayMs);
  return () => void network.distancesMs.delete(host);
}
