/** Injects network and host faults into the coordinator tier, chosen by a seed (a nemesis, as in Jepsen). */
import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "../../common/async/random.js";
import { NO_NETWORK_FAULTS } from "../support/netns.js";
import type { NetworkFaults } from "../support/netns.js";
import type { NamespaceMember, NamespaceTier } from "./namespace-tier.js";

type FaultContext = {
  readonly tier: NamespaceTier;
  readonly random: Random;
  /** How long the fault should last. */
  readonly lastsMs: number;
  readonly signal: AbortSignal;
};

/** Each fault undoes its effect before it resolves. */
type Fault = (context: FaultContext) => Promise<void>;

type Links = NetworkFaults["cuts"];

/** Network faults. Only one runs at a time, because each sets the state of the whole network. */
const NETWORK_FAULTS = {
  /** Partitions five members into two and three, so the majority keeps working. */
  split: (context) => {
    const ids = shuffled(idsIn(context), context.random);
    const smaller = Math.floor((ids.length - 1) / 2);
    return dropLinks(context, between(ids.slice(0, smaller), ids.slice(smaller)));
  },
  /** Partitions the leader into a minority. */
  splitWithLeader: async (context) => {
    const leader = await leaderOrAny(context);
    const others = shuffled(
      idsIn(context).filter((id) => id !== leader.id),
      context.random,
    );
    const followerCount = Math.floor(context.random() * Math.ceil(others.length / 2));
    await dropLinks(
      context,
      between([leader.id, ...others.slice(0, followerCount)], others.slice(followerCount)),
    );
  },
  /** No partition has a majority. */
  shatter: (context) => {
    const ids = shuffled(idsIn(context), context.random);
    const groups = [ids.slice(0, 2), ids.slice(2, 4), ids.slice(4)];
    return dropLinks(
      context,
      groups.flatMap((group) =>
        between(
          group,
          ids.filter((id) => !group.includes(id)),
        ),
      ),
    );
  },
  /** Drops either all packets from the leader or all packets to it. */
  halfDeadLeader: async (context) => {
    const { id } = await leaderOrAny(context);
    const isMute = context.random() < 0.5;
    const others = idsIn(context).filter((other) => other !== id);
    await dropLinks(
      context,
      others.map((other): Links[number] => (isMute ? [id, other] : [other, id])),
    );
  },
  oneWay: (context) => {
    const all = between(idsIn(context), idsIn(context));
    return dropLinks(
      context,
      all.filter(() => context.random() < 0.25),
    );
  },
  /** A reaches B and B reaches C, but A does not reach C. */
  bridge: (context) => {
    const [, ...rest] = shuffled(idsIn(context), context.random);
    const half = Math.floor(rest.length / 2);
    return dropLinks(context, between(rest.slice(0, half), rest.slice(half)));
  },
  /** The leader reaches only one follower, which all other members also reach. */
  bridgeToLeader: async (context) => {
    const leader = await leaderOrAny(context);
    const [, ...others] = shuffled(
      idsIn(context).filter((id) => id !== leader.id),
      context.random,
    );
    await dropLinks(context, between([leader.id], others));
  },
  loss: (context) => degradeNetwork(context, { cuts: [], lossPercent: 5 + context.random() * 35 }),
} satisfies Record<string, Fault>;

/** Process and disk faults. */
const HOST_FAULTS = {
  pauseLeader: async (context) => pause(context, await leaderOrAny(context)),
  pauseAny: (context) => pause(context, pick(context.tier.members, context.random)),
  killLeader: async (context) => kill(context, [await leaderOrAny(context)]),
  /** Kills and restarts members in quick succession. */
  killStorm: async (context) => {
    const endMs = performance.now() + context.lastsMs;
    while (performance.now() < endMs && !context.signal.aborted) {
      const isLeader = context.random() < 0.5;
      const victim = isLeader ? await leaderOrAny(context) : pick(context.tier.members, context.random);
      await victim.kill();
      await wait(context, context.random() * 400);
      victim.launch();
      await wait(context, context.random() * 1_500);
    }
    await waitUntilStarted(context.tier.members);
  },
  /** A power loss of the whole site. */
  killAll: (context) => kill({ ...context, lastsMs: context.lastsMs / 4 }, context.tier.members),
  fullDisk: async (context) => {
    const { smallDisk, onSmallDisk } = context.tier;
    const before = onSmallDisk.count("raft.disk_full");
    smallDisk.fill();
    // The log has preallocated space, which the clients' writes must use up first.
    const waitsUntilMs = performance.now() + FILLS_WITHIN_MS;
    const hasSpace = (): boolean => onSmallDisk.count("raft.disk_full") === before;
    while (hasSpace() && performance.now() < waitsUntilMs && !context.signal.aborted) await wait(context, 50);
    await wait(context, context.lastsMs);
    smallDisk.free();
  },
  /** Restarts a member on a full disk. It may refuse to start, but must start once space is freed. */
  killOnFullDisk: async (context) => {
    const { smallDisk, onSmallDisk } = context.tier;
    smallDisk.fill();
    await wait(context, context.lastsMs / 2);
    await onSmallDisk.kill();
    onSmallDisk.launch();
    await wait(context, context.lastsMs);
    smallDisk.free();
    onSmallDisk.launch();
    await waitUntilStarted([onSmallDisk]);
  },
} satisfies Record<string, Fault>;

export type NemesisFaultName = keyof typeof NETWORK_FAULTS | keyof typeof HOST_FAULTS;
export type InjectedFault = {
  readonly name: NemesisFaultName;
  readonly fromMs: number;
  readonly toMs: number;
};

export type NemesisOptions = {
  readonly tier: NamespaceTier;
  /** Separate generators, so that the timing of one kind of fault does not change the choices of the other. */
  readonly randoms: readonly [network: Random, hosts: Random];
  readonly durationMs: number;
  readonly log: (line: string) => void;
};

const LASTS_MS = { least: 1_000, more: 6_000 };
const STARTS_WITHIN_MS = 20_000;
const FILLS_WITHIN_MS = 40_000;
const PAUSE_MS = { least: 500, more: 4_000 };

/** Injects faults for `durationMs`. All faults have been undone when this resolves. */
export async function injectFaults(options: NemesisOptions): Promise<readonly InjectedFault[]> {
  const { tier, randoms, durationMs, log } = options;
  const injected: InjectedFault[] = [];
  const startedAtMs = performance.now();
  const signal = AbortSignal.timeout(durationMs);
  const lane = async (faults: Readonly<Record<string, Fault>>, random: Random): Promise<void> => {
    // Run each fault once, in seeded order, before repeating any, so that a short run covers many kinds.
    for (let order: string[] = []; !signal.aborted;) {
      if (order.length === 0) order = [...shuffled(Object.keys(faults).sort(), random)];
      const name = order.pop() as NemesisFaultName;
      const lastsMs = LASTS_MS.least + random() * LASTS_MS.more;
      const pauseMs = PAUSE_MS.least + random() * PAUSE_MS.more;
      const fromMs = performance.now() - startedAtMs;
      log(`${(fromMs / 1000).toFixed(1)} s: ${name} for ${(lastsMs / 1000).toFixed(1)} s`);
      await faults[name]?.({ tier, random, lastsMs, signal });
      injected.push({ name, fromMs, toMs: performance.now() - startedAtMs });
      await sleep(pauseMs, signal);
    }
  };
  await Promise.all([lane(NETWORK_FAULTS, randoms[0]), lane(HOST_FAULTS, randoms[1])]);
  return injected;
}

async function dropLinks(context: FaultContext, cuts: Links): Promise<void> {
  await degradeNetwork(context, { cuts, lossPercent: 0 });
}

async function degradeNetwork(context: FaultContext, conditions: NetworkFaults): Promise<void> {
  await context.tier.network.become(conditions);
  await wait(context, context.lastsMs);
  await context.tier.network.become(NO_NETWORK_FAULTS);
}

async function pause(context: FaultContext, member: NamespaceMember): Promise<void> {
  member.signal("SIGSTOP");
  await wait(context, context.lastsMs);
  member.signal("SIGCONT");
}

async function kill(context: FaultContext, members: readonly NamespaceMember[]): Promise<void> {
  await Promise.all(members.map((member) => member.kill()));
  await wait(context, context.lastsMs);
  for (const member of members) member.launch();
  await waitUntilStarted(members);
}

/** Waits for startup. Repeatedly killing members that are still starting would not test recovery. */
async function waitUntilStarted(members: readonly NamespaceMember[]): Promise<void> {
  await Promise.all(members.map((member) => member.started(STARTS_WITHIN_MS)));
}

/** The links between the two groups, in both directions. */
function between(some: readonly string[], others: readonly string[]): Links {
  const links = some.flatMap((from) => others.flatMap((to) => [[from, to] as const, [to, from] as const]));
  const distinct = new Map(links.map((link) => [link.join(" "), link]));
  return [...distinct.values()].filter(([from, to]) => from !== to);
}

function idsIn({ tier }: FaultContext): readonly string[] {
  return tier.members.map(({ id }) => id);
}

/** The leader, or a random member if there is no leader. */
async function leaderOrAny({ tier, random }: FaultContext): Promise<NamespaceMember> {
  const other = pick(tier.members, random);
  return (await tier.leader()) ?? other;
}

function pick<T>(from: readonly T[], random: Random): T {
  return from[Math.floor(random() * from.length)] as T;
}

function shuffled<T>(from: readonly T[], random: Random): readonly T[] {
  return from
    .map((value) => ({ value, at: random() }))
    .sort((left, right) => left.at - right.at)
    .map(({ value }) => value);
}

function wait({ signal }: FaultContext, ms: number): Promise<void> {
  return sleep(ms, signal);
}

/** Ends early, without an error, when `signal` aborts. */
async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}
