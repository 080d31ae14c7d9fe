import { voterIds } from "../../../coordinator/log/raft/membership/membership.js";
import type { MembershipChange } from "../../../coordinator/log/raft/membership/membership.js";
import type { Random } from "../../../common/async/random.js";
import { encodeKeyValueCommand } from "./key-value-store.js";
import type { SimulatedRaftMember } from "./member.js";
import type { SimulatedRaftGroup } from "./tier.js";

export type RaftFaultName = keyof typeof RAFT_FAULTS;

/** No new member is created once this many exist. */
const MAX_MEMBERS = 8;

/** Faults and operator actions. Each schedules its own recovery. */
export const RAFT_FAULTS = {
  split: (tier: SimulatedRaftGroup) => {
    const some = tier.ids.filter(() => tier.random() < 0.5);
    const others = tier.ids.filter((id) => !some.includes(id));
    cutTemporarily(tier, linksBetween(some, others));
  },
  isolateLeader: (tier: SimulatedRaftGroup) => {
    const id = tier.leader()?.id ?? pickRandom(tier.random, tier.ids);
    const others = tier.ids.filter((other) => other !== id);
    const way = tier.random();
    cutTemporarily(
      tier,
      linksBetween([id], others).filter(([from]) => way < 0.6 || (way < 0.8 ? from === id : from !== id)),
    );
    if (tier.random() < 0.7) burst(tier);
  },
  burst: (tier: SimulatedRaftGroup) => burst(tier),
  /** Two halves that are connected only through one member. */
  bridge: (tier: SimulatedRaftGroup) => {
    const bridge = pickRandom(tier.random, tier.ids);
    const rest = tier.ids.filter((id) => id !== bridge);
    const left = rest.filter((_, at) => at % 2 === 0);
    const right = rest.filter((_, at) => at % 2 === 1);
    cutTemporarily(tier, linksBetween(left, right));
  },
  oneWay: (tier: SimulatedRaftGroup) => {
    const links = linksBetween(tier.ids, tier.ids).filter(() => tier.random() < 0.25);
    cutTemporarily(tier, links);
  },
  loss: (tier: SimulatedRaftGroup) => {
    tier.network.dropRate = tier.random() * 0.4;
    after(tier, 8, () => (tier.network.dropRate = 0));
  },
  stragglers: (tier: SimulatedRaftGroup) => {
    tier.network.stragglerRate = tier.random() * 0.1;
    after(tier, 8, () => (tier.network.stragglerRate = 0));
  },
  crash: (tier: SimulatedRaftGroup) => {
    const member = victim(tier);
    member?.crash();
    after(tier, 6, () => member?.start());
  },
  /** A power loss of the whole site. */
  crashAll: (tier: SimulatedRaftGroup) => {
    for (const member of tier.members.values()) {
      member.crash();
      after(tier, 3, () => member.start());
    }
  },
  /** Crashes the leader within 10 ms, while its messages may be in flight. */
  crashLeaderSoon: (tier: SimulatedRaftGroup) => {
    const member = tier.leader();
    tier.timeline.in(tier.random() * 10, () => member?.crash());
    after(tier, 6, () => member?.start());
  },
  /** Connections close although no process exits, as after a firewall reset or a certificate rotation. */
  disconnect: (tier: SimulatedRaftGroup) => {
    const id = tier.random() < 0.7 ? (tier.leader()?.id ?? "") : pickRandom(tier.random, tier.ids);
    const share = tier.random();
    for (const member of tier.members.values()) {
      if (member.id === id || tier.random() > share) continue;
      tier.timeline.in(tier.random() * 5, () => member.disconnected(id));
    }
  },
  pause: (tier: SimulatedRaftGroup) => {
    const member = victim(tier);
    member?.pause();
    after(tier, 6, () => member?.resume());
  },
  slowDisk: (tier: SimulatedRaftGroup) => degradeDisk(tier, "slow"),
  hungDisk: (tier: SimulatedRaftGroup) => degradeDisk(tier, "hung"),
  fullDisk: (tier: SimulatedRaftGroup) => degradeDisk(tier, "full"),
  /** A write fails. The process exits, because the content of the disk is then unknown. */
  failedWrite: (tier: SimulatedRaftGroup) => {
    const member = victim(tier);
    member?.disk.setMode("hung");
    tier.timeline.in(5, () => {
      member?.crash();
      member?.disk.setMode("works");
    });
    after(tier, 6, () => member?.start());
  },
  snapshot: (tier: SimulatedRaftGroup) => {
    tier.members.get(pickRandom(tier.random, tier.ids))?.snapshot();
  },
  transfer: (tier: SimulatedRaftGroup) => {
    const leader = tier.leader();
    const to = tier.random() < 0.3 ? undefined : pickRandom(tier.random, tier.ids);
    leader?.callCore("transfers", (core) => core.transferLeadership(to));
  },
  membership: (tier: SimulatedRaftGroup) => {
    if (hasDamage(tier)) return;
    const change = chooseChange(tier);
    if (change !== null) propose(tier, change);
  },
  /** Disk corruption: the member refuses to start, and the operator replaces it. */
  bitFlip: (tier: SimulatedRaftGroup) => {
    const member = pickRandom(tier.random, [...tier.members.values()]);
    if (hasDamage(tier) || !canLoseMember(tier)) return;
    member.crash();
    member.disk.isDamaged = true;
    tier.trace.add(tier.timeline.nowMs, member.id, "is damaged");
    replace(tier, member.id);
  },
} satisfies Record<string, (tier: SimulatedRaftGroup) => void>;

export const FAULT_NAMES = Object.keys(RAFT_FAULTS).sort() as readonly RaftFaultName[];

/** Injects the named faults at random intervals until `untilMs`. */
export function injectFaultsUntil(
  tier: SimulatedRaftGroup,
  names: readonly RaftFaultName[],
  meanPauseMs: number,
  untilMs: number,
): void {
  tier.timeline.in(tier.random() * 2 * meanPauseMs, () => {
    if (tier.timeline.nowMs >= untilMs) return;
    const name = pickRandom(tier.random, names);
    tier.trace.add(tier.timeline.nowMs, "fault", name);
    RAFT_FAULTS[name](tier);
    injectFaultsUntil(tier, names, meanPauseMs, untilMs);
  });
}

export function pickRandom<T>(random: Random, from: readonly T[]): T {
  return from[Math.floor(random() * from.length)] as T;
}

/** The links between the two groups, in both directions. */
export function linksBetween(
  some: readonly string[],
  others: readonly string[],
): readonly (readonly [string, string])[] {
  const links = some.flatMap((from) => others.flatMap((to) => [`${from} ${to}`, `${to} ${from}`]));
  return [...new Set(links)]
    .map((link) => link.split(" ") as [string, string])
    .filter(([from, to]) => from !== to);
}

/** Proposes a burst of commands on every member that believes it is the leader. They may never be replicated. */
export function burst(tier: SimulatedRaftGroup): void {
  const count = 1 + Math.floor(tier.random() * 8);
  for (const member of tier.members.values()) {
    if (!member.isLeader) continue;
    const payloads = Array.from({ length: count }, (_, at) => {
      const client = `burst ${member.id} ${tier.timeline.nowMs}`;
      return encodeKeyValueCommand({ client, sequence: at + 1, key: "burst", op: "write", value: `${at}` });
    });
    member.callCore(`is given ${count} commands`, (core) => core.propose(payloads));
  }
}

function cutTemporarily(tier: SimulatedRaftGroup, links: readonly (readonly [string, string])[]): void {
  for (const [from, to] of links) tier.network.cut(from, to);
  after(tier, 8, () => {
    for (const [from, to] of links) tier.network.restore(from, to);
  });
}

/** Runs `run` after a random delay of up to `elections` election timeouts. */
function after(tier: SimulatedRaftGroup, elections: number, run: () => void): void {
  tier.timeline.in(tier.random() ** 2 * elections * tier.electionMs, run);
}

function degradeDisk(tier: SimulatedRaftGroup, mode: "slow" | "hung" | "full"): void {
  const disk = victim(tier)?.disk;
  disk?.setMode(mode);
  after(tier, 8, () => disk?.setMode("works"));
}

/** A random member, biased towards the leader. */
function victim(tier: SimulatedRaftGroup): SimulatedRaftMember | undefined {
  return tier.random() < 0.4 ? tier.leader() : tier.members.get(pickRandom(tier.random, tier.ids));
}

function propose(tier: SimulatedRaftGroup, change: MembershipChange): void {
  if (change.kind === "add") (tier.members.get(change.id) ?? tier.add(change.id)).start();
  tier.leader()?.callCore(`proposes ${JSON.stringify(change)}`, (core) => core.proposeMembership(change));
}

function chooseChange(tier: SimulatedRaftGroup): MembershipChange | null {
  const { random } = tier;
  const membership = tier.leader()?.core?.membership;
  if (membership === undefined || membership.length === 0) return null;
  const { id, role } = pickRandom(random, membership);
  const chance = random();
  if (chance < 0.35) {
    // A removed member may be added again with its old data.
    const removed = tier.ids.filter((each) => !membership.some((member) => member.id === each));
    if (removed.length > 0 && random() < 0.5) return addition(pickRandom(random, removed));
    return tier.members.size < MAX_MEMBERS ? addition(`m${tier.members.size + 1}`) : null;
  }
  const learner = membership.find((member) => member.role === "learner");
  if (chance < 0.65 && learner !== undefined) return { kind: "promote", id: learner.id };
  if (chance < 0.75) return role === "voter" ? { kind: "demote", id } : null;
  if (chance < 0.95) return { kind: "remove", id };
  return { kind: "move", id, address: `${id}:${Math.floor(random() * 1000)}` };
}

function addition(id: string): MembershipChange {
  return { kind: "add", id, address: `${id}:7400` };
}

function hasDamage(tier: SimulatedRaftGroup): boolean {
  return [...tier.members.values()].some(({ disk }) => disk.isDamaged);
}

/** Whether all members agree on a membership of three or more voters, so that losing one leaves a quorum. */
function canLoseMember(tier: SimulatedRaftGroup): boolean {
  const known = [...tier.members.values()].map(({ core }) => core?.membership);
  const texts = new Set(known.map((membership) => JSON.stringify(membership)));
  return texts.size === 1 && voterIds(known[0] ?? []).length >= 3;
}

/** Replaces a permanently failed member as an operator would: remove, add, promote, retrying each step. */
function replace(tier: SimulatedRaftGroup, id: string): void {
  const fresh = `m${tier.members.size + 1}`;
  const step = (): void => {
    const membership = tier.leader()?.core?.membership ?? [];
    const role = membership.find((member) => member.id === fresh)?.role;
    const isOld = membership.some((member) => member.id === id);
    if (membership.length > 0) {
      if (isOld) propose(tier, { kind: "remove", id });
      else if (role === undefined) propose(tier, addition(fresh));
      else if (role === "learner") propose(tier, { kind: "promote", id: fresh });
      else return;
    }
    tier.timeline.in(tier.electionMs / 2, step);
  };
  step();
}
