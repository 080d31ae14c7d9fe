import { must, Violation } from "../raft/violation.js";
import { pick } from "./fault-timing.js";
import { DOWN_AFTER_MS, FAILOVER_FAULTS, heal } from "./faults.js";
import type { FailoverFaultName } from "./faults.js";
import { HARMLESS_FAULTS, runHarmless } from "./harmless-faults.js";
import { powerOff } from "./host-faults.js";
import { LASTING_FAULTS, patienceMs, runUntilReplaced } from "./lasting-faults.js";
import type { SimulatedRedis } from "./redis.js";
import { FailoverWorld } from "./world.js";

const NAMES = Object.keys(FAILOVER_FAULTS) as FailoverFaultName[];
const FAULT_PHASE_MS = 20_000;
/** Time for the cluster to become healthy. It covers the operator's delay and Redis's `repl-timeout`. */
const RECOVERY_TIMEOUT_MS = 120_000;
/** Once all faults have ended, a primary accepts writes within this time plus one lease. */
const WRITABLE_WITHIN_MS = 15_000;
/** The documented decisions that need an operator although all servers are back. They follow a loss of data. */
const OPERATOR_DECISIONS = /may each hold data that the other lacks|with less data than .* not eligible/;

/** The counts of one seed. */
export type FailoverSeedReport = {
  readonly acknowledged: number;
  readonly failovers: number;
  readonly backups: number;
  /** Forced promotions by the operator. */
  readonly interventions: number;
  /** Full syncs that destroyed writes under an exemption. */
  readonly exemptLosses: number;
  /** The longest time for which two servers accepted writes. */
  readonly splitBrainMs: number;
};

/** A seed that broke a rule, with the state and the latest events. */
export class FailoverSimulationFailure extends Error {
  override readonly name = "SimulationFailure";
  readonly rule: string;

  constructor(seed: number, cause: unknown, world: FailoverWorld) {
    const text = cause instanceof Error ? cause.message : String(cause);
    super(
      `${text}\nseed ${seed}, after ${Math.round(world.clock.monotonicMs())} ms\n` +
        `replay: SEED=${seed} node --import tsx --test test/simulation/failover/failover.test.ts\n` +
        `${world.describe()}\nthe latest events:\n${world.trace.lines().join("\n")}`,
      { cause },
    );
    this.rule = cause instanceof Violation ? cause.rule : "no error";
  }
}

/** Injects random faults, removes them, and waits for a healthy cluster. @throws SimulationFailure */
export async function runFailoverSeed(
  seed: number,
  echo?: (line: string) => void,
): Promise<FailoverSeedReport> {
  const world = new FailoverWorld(seed, echo);
  try {
    await runFaults(world);
  } catch (thrown) {
    throw new FailoverSimulationFailure(seed, thrown, world);
  }
  const { ledger, fencingRules, tier, backups, interventions } = world;
  const { acknowledged, exemptLosses } = ledger;
  const failovers = tier.leader?.state.failovers.size ?? 0;
  return {
    acknowledged,
    failovers,
    backups,
    interventions,
    exemptLosses,
    splitBrainMs: fencingRules.splitBrainMaxMs,
  };
}

/** Makes the other servers replicas of the first, and waits until the coordinators have adopted it. */
export async function setUpReplication(world: FailoverWorld): Promise<void> {
  const [first, ...others] = world.servers;
  for (const each of others) world.asStranger(each, "REPLICAOF", ...(first?.addr.split(":") ?? []));
  await runUntilHealthy(world, "at the start");
}

async function runFaults(world: FailoverWorld): Promise<void> {
  const { random, network, clock } = world;
  configure(world);
  await setUpReplication(world);
  for (const each of world.servers) {
    each.syncDelayMs = pick(random, [0, 0, 5_000]);
    if (random() < 0.7) world.asStranger(each, "CONFIG", "REWRITE");
  }
  // The leader needs time to sample and commit the state of replication.
  await world.run(3_000);
  network.maxDelayMs = 0.5 + random() ** 4 * 40;
  const opening = random();
  if (opening < 0.2) await loseOne(world);
  else if (opening < 0.5 && world.downAfterMs >= 5_000) await disturbHarmlessly(world);
  const some = NAMES.filter(() => random() < 0.25);
  const names = some.length === 0 ? NAMES : some;
  const everyMs = 400 + random() * 6_000;
  const untilMs = clock.monotonicMs() + FAULT_PHASE_MS;
  while (clock.monotonicMs() < untilMs) {
    await world.run(random() * 2 * everyMs);
    // Some faults strike together.
    do {
      const name = pick(random, names);
      world.note("fault", name, FAILOVER_FAULTS[name](world));
    } while (random() < 0.25);
  }
  if (random() < 0.5) while (clock.monotonicMs() < world.faultsEndMs) await world.run(500);
  network.maxDelayMs = 2;
  world.backupFaultRate = 0;
  heal(world);
  world.note("fault", "all removed");
  await runUntilHealthy(world, "after the faults");
}

function configure(world: FailoverWorld): void {
  const { random } = world;
  const modes = ["aof-always", "aof-everysec", "rdb", "rdb", "none"] as const;
  const persistence = random() < 0.85 ? pick(random, modes) : null;
  const startsDetached = random() < 0.3;
  const backlogBytes = pick(random, [2 ** 14, 2 ** 20]);
  const downAfterMs = pick(random, DOWN_AFTER_MS);
  const hasErrorStats = random() < 0.9;
  // The Helm chart starts its servers detached, and sets these keys.
  const podPolicy = startsDetached
    ? { bootstrapExpect: world.servers.length, waitForPrimaryMs: 300_000 }
    : {};
  world.configure({ downAfterMs, ...podPolicy });
  for (const redis of world.servers) {
    redis.hasErrorStats = hasErrorStats;
    redis.disk.persistence = persistence ?? pick(random, modes);
    redis.saveEveryMs = 2_000 + random() * 20_000;
    redis.startsDetached = startsDetached;
    redis.backlogBytes = backlogBytes;
  }
  // Rare writes leave offsets equal for a while, and make a seed cheaper.
  world.writeEveryMs = pick(random, [40, 150, 150, 600]);
  world.backupFaultRate = pick(random, [0, 0.2]);
  world.note("setup", persistence ?? "mixed persistence", {
    startsDetached,
    backlogBytes,
    downAfterMs,
    hasErrorStats,
  });
}

/** One harmless fault, sometimes while a replica is down. */
async function disturbHarmlessly(world: FailoverWorld): Promise<void> {
  const { random, servers } = world;
  if (random() < 0.4) {
    powerOff(world, servers.findLast((each) => each !== world.committedPrimary) as SimulatedRedis);
    await world.run(7_000);
  }
  const [name, [maxMs, start]] = pick(random, Object.entries(HARMLESS_FAULTS));
  const durationMs = maxMs * Math.sqrt(random());
  world.note("fault", name, durationMs);
  await runHarmless(world, [durationMs, start]);
  heal(world);
}

/** The primary is lost while coordinators fail and return. The cluster must recover without the operator. */
async function loseOne(world: FailoverWorld): Promise<void> {
  const { random } = world;
  const lost = world.committedPrimary as SimulatedRedis;
  const [name, fault] = pick(random, Object.entries(LASTING_FAULTS));
  world.note("fault", name, lost.addr);
  const end = fault[1](world, lost);
  for (let count = Math.floor(random() * 3); count > 0; count--) {
    await world.run(random() ** 2 * 3_000);
    const kind = pick(random, ["freezeCoordinator", "cutCoordinator", "crashCoordinator"] as const);
    world.note("fault", kind, FAILOVER_FAULTS[kind](world));
  }
  const disturbedMs = Math.max(0, world.faultsEndMs - lost.nowMs);
  await runUntilReplaced(world, lost, disturbedMs + patienceMs(world, fault) + WRITABLE_WITHIN_MS);
  await world.run(random() * 2_000);
  end();
  heal(world);
  const { backupFaultRate } = world;
  world.backupFaultRate = 0;
  await runUntilHealthy(world, `with ${lost.addr} again`);
  world.backupFaultRate = backupFaultRate;
  must(world.interventions === 0, "a single fault needs no operator", () => `${lost.addr} was lost`);
}

/** Runs until the cluster is healthy. An operator steps in only for a documented decision. */
export async function runUntilHealthy(world: FailoverWorld, when: string): Promise<void> {
  const { clock } = world;
  const startedMs = clock.monotonicMs();
  const sinceFaultsMs = (atMs: number): number => clock.monotonicMs() - Math.max(atMs, world.faultsEndMs);
  let writableMs = startedMs;
  do {
    await world.run(200);
    const describe = (): string => `${when}: ${[world.unhealthyReason, ...world.problems].join("; ")}`;
    must(sinceFaultsMs(startedMs) < RECOVERY_TIMEOUT_MS, "the cluster recovers", describe);
    const primary = world.committedPrimary;
    if (primary?.takesWrites === true) writableMs = clock.monotonicMs();
    if (sinceFaultsMs(writableMs) < WRITABLE_WITHIN_MS + world.downAfterMs) continue;
    const mayHaveLostData = primary?.isConfirmed === false || world.wasChangedByStranger;
    const isDocumented = mayHaveLostData && world.problems.some((each) => OPERATOR_DECISIONS.test(each));
    must(isDocumented, "a primary accepts writes soon after the faults end", describe);
    writableMs = clock.monotonicMs();
    intervene(world);
  } while (world.unhealthyReason !== "");
}

/** Forces the promotion of the running server with the most writes. */
function intervene(world: FailoverWorld): void {
  const [best] = world.servers
    .filter(({ process }) => process.isRunning)
    .sort((left, right) => right.entries.length - left.entries.length);
  if (best === undefined) return;
  world.interventions++;
  world.promote(best.addr, { force: true });
}
