import { InvariantViolation } from "../../../coordinator/log/raft/invariant.js";
import type { Random } from "../../../common/async/random.js";
import { seededRandom } from "../../support/seeded-random.js";
import { checkLinearizability } from "../../support/linearizability/checker.js";
import { formatHistory } from "../../support/linearizability/history.js";
import { burst, FAULT_NAMES, linksBetween, pickRandom, injectFaultsUntil } from "./faults.js";
import type { RaftFaultName } from "./faults.js";
import { SimulatedRaftGroup } from "./tier.js";
import { must, Violation } from "../../support/violation.js";

export type RaftSimulationMode = "safety" | "liveness";

/** The counts of one seed. */
export type RaftSeedReport = {
  readonly operations: number;
  readonly acknowledged: number;
  readonly committed: number;
  readonly terms: number;
};

/** A seed that violated an invariant. The message has the replay command, the members' state and the latest events. */
export class RaftSimulationFailure extends Error {
  override readonly name = "SimulationFailure";
  readonly mode: RaftSimulationMode;
  readonly seed: number;
  readonly rule: string;

  constructor(mode: RaftSimulationMode, seed: number, cause: unknown, tier: SimulatedRaftGroup) {
    const otherRule = cause instanceof InvariantViolation ? "the core's own invariants" : "no error";
    const rule = cause instanceof Violation ? cause.rule : otherRule;
    const text = cause instanceof Error ? cause.message : String(cause);
    super(
      `${text}\nseed ${seed}, after ${tier.timeline.nowMs.toFixed(1)} ms\n` +
        `replay: SEED=${seed} node --import tsx --test test/simulation/raft/${mode}.test.ts\n` +
        `${tier.describe()}\nthe latest events:\n${tier.trace.lines().join("\n")}`,
      { cause },
    );
    this.mode = mode;
    this.seed = seed;
    this.rule = rule;
  }
}

/** The length of the fault phase and the limit for recovery, in election timeouts. */
const FAULTY_ELECTIONS = 30;
const RECOVERY_ELECTIONS = 60;
/** While a quorum is connected, an operation must succeed within this many election timeouts. */
const PROGRESS_ELECTIONS = 30;
/** The transient faults with which the liveness mode starts. */
const TRANSIENT_FAULTS: readonly RaftFaultName[] = [
  "split",
  "crash",
  "pause",
  "transfer",
  "snapshot",
  "crashLeaderSoon",
];

/** Runs one seed and checks that the clients' history is linearizable. @throws RaftSimulationFailure */
export function runRaftSeed(
  mode: RaftSimulationMode,
  seed: number,
  echo?: (line: string) => void,
): RaftSeedReport {
  const tier = createRandomTier(mode, seed, echo);
  try {
    if (mode === "safety") runSafety(tier);
    else runLiveness(tier);
    mustBeLinearizable(tier);
  } catch (thrown) {
    throw new RaftSimulationFailure(mode, seed, thrown, tier);
  }
  const { history, acknowledged, observer } = tier;
  return { operations: history.length, acknowledged, committed: observer.commit, terms: observer.terms };
}

/** Injects a random mix of faults, then removes them. The invariants must hold throughout, and all members recover. */
function runSafety(tier: SimulatedRaftGroup): void {
  const { random, network, electionMs } = tier;
  const some = FAULT_NAMES.filter(() => random() < 0.4);
  const names = some.length === 0 ? FAULT_NAMES : some;
  network.duplicateRate = random() < 0.5 ? 0 : random() * 0.2;
  network.isReordering = random() < 0.4;
  network.maxDelayMs = 1 + random() ** 3 * electionMs * 0.4;
  tier.startClients(1 + Math.floor(random() * 4), electionMs * (0.05 + random() * 0.3));
  injectFaultsUntil(tier, names, electionMs * (0.3 + random() * 3), electionMs * FAULTY_ELECTIONS);
  tier.run(electionMs * FAULTY_ELECTIONS);
  network.maxDelayMs = 2;
  // Let the crashes that are already scheduled happen before healing.
  tier.run(20);
  tier.heal();
  for (const client of tier.clients) client.stop();
  tier.runUntil(() => tier.isSettled(), electionMs * RECOVERY_ELECTIONS, "all members recover");
  mustBeEqual(tier);
}

/** Injects permanent faults that leave a quorum connected. Operations must still succeed. */
function runLiveness(tier: SimulatedRaftGroup): void {
  const { random, electionMs } = tier;
  tier.startClients(2, electionMs * 0.2);
  injectFaultsUntil(tier, TRANSIENT_FAULTS, electionMs, electionMs * 10);
  tier.run(electionMs * (10 + random() * 4));
  const quorum = injectPermanentFaults(
    tier,
    random() < 0.7 ? createDivergentLogs(tier) : pickRandom(random, tier.ids),
  );
  for (const client of tier.clients) client.stop();
  const probes = tier.clients.length;
  tier.startClients(1, electionMs * 0.1, () => quorum);
  const probe = tier.clients[probes];
  for (let count = 1; count <= 5; count++) {
    const before = probe?.acknowledged ?? 0;
    tier.runUntil(
      () => (probe?.acknowledged ?? 0) > before,
      electionMs * PROGRESS_ELECTIONS,
      "a connected quorum makes progress",
      () => `operation ${count}, quorum ${quorum.join()}: ${tier.describe()}`,
    );
  }
  probe?.stop();
  tier.run(electionMs * 4);
  for (const { id, isLeader, core } of tier.members.values()) {
    const isStuck = (core?.status().writeTicks ?? 0) > tier.config.electionTicks;
    must(!(isLeader && isStuck), "a leader whose disk hangs steps down", () => `${id} still leads`);
  }
}

/**
 * Creates two successive leaders with diverging logs, by partitioning the first with unreplicated commands. Returns the
 * id of the second leader, or of another member if none is elected.
 */
function createDivergentLogs(tier: SimulatedRaftGroup): string {
  const { random, network, electionMs } = tier;
  tier.heal();
  const before = tier.leader();
  if (before?.core == null) return pickRandom(random, tier.ids);
  for (const [from, to] of linksBetween([before.id], tier.ids)) network.cut(from, to);
  burst(tier);
  const untilMs = tier.timeline.nowMs + electionMs * 4;
  while (tier.leader() === before && tier.timeline.nowMs < untilMs) tier.run(0.5);
  tier.run(random() ** 3 * electionMs);
  return tier.leader()?.id ?? before.id;
}

/** Injects permanent faults into a minority, which usually includes `last`. Returns the healthy, connected quorum. */
function injectPermanentFaults(tier: SimulatedRaftGroup, last: string): readonly string[] {
  const { random, network } = tier;
  tier.heal();
  const isLast = (id: string): boolean => id === last;
  const order = shuffled(random, tier.ids);
  const ids = random() < 0.6 ? [...order.filter((id) => !isLast(id)), ...order.filter(isLast)] : order;
  const size = Math.floor(ids.length / 2) + 1;
  const quorum = ids.slice(0, size).sort();
  const note: string[] = [];
  const leader = tier.leader();
  if (random() < 0.3)
    leader?.callCore("transfers", (core) => core.transferLeadership(pickRandom(random, ids.slice(size))));
  for (const id of ids.slice(size)) {
    const member = tier.member(id);
    const fault = pickRandom(random, [
      "down",
      "paused",
      "hung",
      "full",
      "away",
      "oneWay",
      "bridge",
      "deaf",
      "mute",
      "none",
    ] as const);
    note.push(`${id} ${fault}`);
    const links = linksBetween([id], tier.ids);
    const bridge = pickRandom(random, quorum);
    switch (fault) {
      case "down":
        member.crash();
        break;
      case "paused":
        member.pause();
        break;
      case "hung":
      case "full":
        member.disk.setMode(fault);
        break;
      case "away":
        for (const [from, to] of links) network.cut(from, to);
        break;
      case "oneWay":
        for (const [from, to] of links) if (random() < 0.5) network.cut(from, to);
        break;
      case "bridge":
        for (const [from, to] of links) if (from !== bridge && to !== bridge) network.cut(from, to);
        break;
      case "deaf":
        for (const [from, to] of links) if (to === id) network.cut(from, to);
        break;
      case "mute":
        for (const [from, to] of links) if (from === id) network.cut(from, to);
        break;
      case "none":
        break;
    }
  }
  network.dropRate = random() < 0.5 ? 0 : random() * 0.15;
  network.isReordering = random() < 0.3;
  tier.trace.add(tier.timeline.nowMs, "fault", `for good: ${note.join(", ")}`, { quorum });
  return quorum;
}

function createRandomTier(
  mode: RaftSimulationMode,
  seed: number,
  echo?: (line: string) => void,
): SimulatedRaftGroup {
  const random = seededRandom(seed * 7919 + (mode === "safety" ? 0 : 1));
  const chance = random();
  const members =
    mode === "liveness"
      ? chance < 0.6
        ? 3
        : 5
      : chance < 0.05
        ? 1
        : chance < 0.1
          ? 2
          : chance < 0.65
            ? 3
            : chance < 0.75
              ? 4
              : 5;
  return new SimulatedRaftGroup({
    seed,
    members,
    tickMs: 10,
    clockSkew: random() * 0.2,
    lazyMs: random() < 0.5 ? 0 : random() * 5,
    snapshotEntries: random() < 0.3 ? 1_000 : 5 + Math.floor(random() * 60),
    catchUpTicks: pickRandom(random, [1, 5, 1_000]),
    config: {
      heartbeatTicks: 1 + Math.floor(random() * 2),
      idleHeartbeatTicks: seed % 2 === 0 ? 4 : undefined,
      electionTicks: 8 + Math.floor(random() * 8),
      maxAppendBytes: pickRandom(random, [1, 200, 1024 * 1024]),
      maxInflightMessages: pickRandom(random, [1, 4, 64]),
      maxUncommittedBytes: pickRandom(random, [1_000, 1024 * 1024]),
      maxCommittedBytes: pickRandom(random, [1, 1024 * 1024]),
    },
    ...(echo === undefined ? {} : { echo }),
  });
}

function mustBeEqual(tier: SimulatedRaftGroup): void {
  const leader = tier.leader();
  const ids = leader?.core?.membership.map(({ id }) => id) ?? [];
  const digests = ids
    .map((id) => tier.member(id))
    .filter(({ disk }) => !disk.isDamaged)
    .map(({ id, machine }) => ({ id, digest: machine.digest() }));
  for (const { id, digest } of digests) {
    must(
      digest === digests[0]?.digest,
      "all members are equal in the end",
      () => `${id} differs from ${digests[0]?.id}`,
    );
  }
}

function mustBeLinearizable(tier: SimulatedRaftGroup): void {
  for (const client of tier.clients) client.end();
  const result = checkLinearizability(tier.history);
  if (result.kind === "linearizable") return;
  // A history that the checker could not decide proves nothing, so it fails too.
  if (result.kind === "tooHard") {
    const { key, steps } = result;
    throw new Violation("the history can be judged", `key ${key}: no answer after ${steps} steps`);
  }
  const { key, stuckAt, order } = result;
  throw new Violation(
    "the history is linearizable",
    `key ${key}; no order holds ${formatHistory([stuckAt])}after\n${formatHistory(order.slice(-8))}`,
  );
}

function shuffled<T>(random: Random, items: readonly T[]): readonly T[] {
  return items
    .map((item) => ({ item, order: random() }))
    .sort((a, b) => a.order - b.order)
    .map(({ item }) => item);
}
