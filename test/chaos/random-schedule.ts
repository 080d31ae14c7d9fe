/** Derives a schedule from a seed. It knows no scenario: only which faults exist, and that overlapping ones matter most. */
import { Dice } from "./dice.js";
import { effectsOf } from "./effects.js";
import { LAYOUTS, SETTINGS, STARVED_PAUSE_MAX_MS } from "./schedule.js";
import type { Action, Fault, Host, Program, Schedule, Setup, Target } from "./schedule.js";

const FAULTS_MAX = 6;
/** An entry that is listed twice is twice as likely. */
const KINDS = [
  ...(["crash", "crash", "stop", "stall", "stall", "starve", "powerLoss", "powerLoss", "freeze"] as const),
  ...(["cut", "cut", "cut", "switchover", "fullSync"] as const),
] as const;
const TARGETS: readonly Target[] = [
  ...(["primary", "primary", "primary", "first replica", "first replica", "second replica"] as const),
  ...(["second replica", "replicas", "replicas", "leader", "primary's zone", "next zone"] as const),
  ...(["last zone", "all but one zone", "all"] as const),
];
const PEERS: readonly Target[] = [
  ...(["all", "all", "primary", "primary", "primary", "leader", "leader"] as const),
  ...(["first replica", "second replica", "next zone", "last zone"] as const),
];
const MANAGERS: readonly (readonly Program[])[] = [["agent"], ["coordinator"], ["agent", "coordinator"]];
const PROGRAMS: readonly (readonly Program[])[] = [
  ...MANAGERS,
  ...([["redis"], ["redis"], ["redis"], ["agent"], ["redis", "agent"]] as const),
  ["redis", "agent", "coordinator"],
];

export function randomSchedule(seed: number): Schedule {
  const dice = new Dice(seed);
  const setup = randomSetup(dice);
  return { seed, setup, faults: randomFaults(dice, setup) };
}

export function randomFaults(dice: Dice, setup: Setup): readonly Fault[] {
  // With few kinds per schedule, each kind meets itself and the others more often (Groce et al., "Swarm Testing").
  const kinds = Array.from({ length: dice.between(2, 5) }, () => dice.pick(KINDS));
  const count = dice.between(2, FAULTS_MAX);
  // Most rules apply only to a failover, so most schedules lose the primary after some other faults.
  const lossAt = dice.chance(0.85) ? dice.between(Math.floor(count / 2), count - 1) : -1;
  const faults: Fault[] = [];
  while (faults.length < count) {
    const previous = faults.at(-1);
    // A full sync and a switchover are brief, and would rarely overlap that loss by chance.
    const isLoss = faults.length === lossAt || (previous?.durationMs === 0 && dice.chance(0.4));
    const fault = {
      ...(isLoss ? primaryLoss(dice) : randomFault(dice, dice.pick(kinds))),
      ...randomStart(dice, previous),
    };
    const roles = { primary: setup.primary ?? "h1", leader: setup.leader };
    if (effectsOf(fault, { setup, manager: "clusterduck" }, roles).length > 0) faults.push(fault);
  }
  return faults;
}

export function randomSetup(
  dice: Dice,
  layout: Setup["layout"] = dice.pick(["three", "three", "witness", "zones"] as const),
): Setup {
  const server = dice.pick(["redis", "valkey"] as const);
  const loads = ["disabled", "on-empty-db", "swapdb"] as const;
  const flushes = ["flush-before-load", "flush-before-load"] as const;
  const startsFenced = dice.chance(0.8);
  return {
    layout,
    server,
    persistence: dice.pick(["aof-always", "aof-everysec", "aof-everysec", "rdb", "rdb", "none"] as const),
    disklessLoad: dice.pick(server === "valkey" ? [...loads, ...flushes] : loads),
    syncDelayMs: dice.pick([0, 0, 0, 5_000]),
    startsFenced,
    addsKeys: dice.chance(0.5),
    primary: startsFenced && dice.chance(0.1) ? null : dice.pick<Host>(LAYOUTS[layout].servers),
    leader: dice.pick<Host>(LAYOUTS[layout].coordinators),
  };
}

export type UntimedFault = Action & Pick<Fault, "target" | "durationMs">;

function randomFault(dice: Dice, kind: (typeof KINDS)[number]): UntimedFault {
  if (kind === "fullSync") return { kind, target: "primary", durationMs: 0 };
  if (kind === "switchover")
    return { kind, target: dice.pick(["first replica", "second replica"] as const), durationMs: 0 };
  const place = { target: dice.pick(TARGETS), durationMs: randomDuration(dice, 0.2) };
  switch (kind) {
    case "crash":
      return { ...place, kind, programs: dice.pick(PROGRAMS), isWiped: dice.chance(0.1) };
    case "stop":
    case "stall":
      return { ...place, kind, programs: dice.pick(PROGRAMS) };
    case "starve":
      return {
        ...place,
        kind,
        programs: dice.pick(MANAGERS),
        pauseMs: dice.between(200, STARVED_PAUSE_MAX_MS),
      };
    case "powerLoss":
    case "freeze":
      return { ...place, kind };
    case "cut":
      return { ...place, ...randomCut(dice, dice.pick(PEERS.filter((peers) => peers !== place.target))) };
  }
}

function primaryLoss(dice: Dice): UntimedFault {
  const action = dice.pick<Action>([
    { kind: "crash", programs: ["redis"], isWiped: false },
    { kind: "crash", programs: ["redis"], isWiped: dice.chance(0.3) },
    { kind: "powerLoss" },
    dice.pick<Action>([{ kind: "powerLoss" }, { kind: "freeze" }, { kind: "stall", programs: ["redis"] }]),
    randomCut(dice, "all"),
    randomCut(dice, "all"),
  ]);
  return { ...action, target: "primary", durationMs: randomDuration(dice, 0.55) };
}

function randomCut(dice: Dice, peers: Target): Action {
  const direction = dice.pick(["both", "both", "both", "in", "out"] as const);
  const flap = dice.chance(0.2) ? { downMs: dice.spread(500, 6_000), upMs: dice.spread(200, 3_000) } : null;
  return { kind: "cut", peers, direction, flap };
}

/** Durations around `down_after` are as frequent as all others together. */
function randomDuration(dice: Dice, lastingRate: number): Fault["durationMs"] {
  if (dice.chance(lastingRate)) return "lasting";
  const { downAfterMs } = SETTINGS;
  return dice.chance(0.5) ? dice.between(0.4 * downAfterMs, 1.4 * downAfterMs) : dice.spread(300, 12_000);
}

/** A fault begins with the previous one, during it, around its end, or just after what it caused. */
function randomStart(dice: Dice, previous: Fault | undefined): Pick<Fault, "after" | "delayMs"> {
  if (previous === undefined) return { after: "previous", delayMs: 0 };
  const { kind, target, durationMs } = previous;
  const mayPromote = kind === "switchover" || target.startsWith("primary");
  const maySync = kind === "crash" || kind === "powerLoss";
  if (dice.chance(kind === "fullSync" ? 0.7 : maySync ? 0.1 : 0))
    return { after: "sync", delayMs: dice.spread(10, 1_000) };
  if (mayPromote && dice.chance(0.25)) return { after: "promotion", delayMs: dice.spread(1, 2_000) };
  const endMs = typeof durationMs === "number" ? durationMs : 0;
  const nearEndMs = Math.max(0, endMs + dice.pick([-1, 1]) * dice.spread(20, 1_500));
  return {
    after: "previous",
    delayMs: dice.pick([0, dice.spread(50, 1_000), dice.spread(500, 8_000), nearEndMs]),
  };
}
