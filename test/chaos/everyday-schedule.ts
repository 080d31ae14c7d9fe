/** Adds everyday operation to a schedule: commands, deleted keys, idle clients, slow losses of hosts, and faults that never heal. */
import { Dice } from "./dice.js";
import type { UntimedFault } from "./random-schedule.js";
import { IMPAIRMENTS, SETTINGS } from "./schedule.js";
import type { Action, Fault, Schedule } from "./schedule.js";

/** Smaller seeds keep their schedules, because tests and measurements name them. */
export const FIRST_EVERYDAY_SEED = 1_000_000;
/** From this seed on, schedules also have `RARE_KINDS`. */
export const FIRST_RARE_SEED = 3_000_000;

const EXTRAS = [
  "drain",
  "remove",
  "rename",
  "reconfigure",
  "deleteKeys",
  "idle",
  "block",
  "lostHost",
] as const;
const RARE_KINDS = [
  "reject",
  "killPod",
  "diskStall",
  "script",
  "disconnect",
  "resetStats",
  ...IMPAIRMENTS,
] as const;
const REPLICAS = ["first replica", "second replica"] as const;

export function withEverydayFaults(schedule: Schedule): Schedule {
  const { seed, setup } = schedule;
  if (seed < FIRST_EVERYDAY_SEED) return schedule;
  // The complement gives other choices than those that made the schedule.
  const dice = new Dice(~seed >>> 0);
  const faults = schedule.faults.map((fault) => vary(dice, fault));
  const kinds = new Set(Array.from({ length: dice.between(0, 3) }, () => dice.pick(EXTRAS)));
  for (const kind of kinds) insert(dice, faults, randomExtra(dice, kind));
  // With two servers, the setting would make every failover useless.
  const needsReplica = setup.layout !== "witness" && dice.chance(0.3);
  for (let count = seed < FIRST_RARE_SEED ? 0 : dice.between(0, 3); count > 0; count--)
    insert(dice, faults, randomRareFault(dice));
  return {
    seed,
    setup: {
      ...setup,
      addsKeys: setup.addsKeys || kinds.has("deleteKeys"),
      ...(needsReplica ? { needsReplica } : {}),
    },
    faults,
  };
}

/** The new fault comes before another one, and takes over that fault's start. */
function insert(dice: Dice, faults: Fault[], extra: UntimedFault): void {
  const at = dice.between(0, faults.length - 1);
  const next = faults[at] as Fault;
  const delayMs = dice.spread(100, extra.kind === "idle" ? Number(extra.durationMs) : 12_000);
  faults.splice(
    at,
    1,
    { ...extra, after: next.after, delayMs: next.delayMs },
    { ...next, after: "previous", delayMs },
  );
}

/** Some losses of the primary happen in another way, and some lasting faults never heal. */
function vary(dice: Dice, fault: Fault): Fault {
  const { target, after, delayMs } = fault;
  const isPermanent = fault.durationMs === "lasting" && !target.startsWith("all") && dice.chance(0.5);
  const durationMs = isPermanent ? "forever" : fault.durationMs;
  if (target !== "primary" || durationMs === 0 || !dice.chance(0.3)) return { ...fault, durationMs };
  const action = dice.chance(0.35) ? ({ kind: "block" } as const) : lostHost(dice);
  return { ...action, target, after, delayMs, durationMs };
}

function randomExtra(dice: Dice, kind: (typeof EXTRAS)[number]): UntimedFault {
  const durationMs = dice.pick([
    dice.spread(1_000, 20_000),
    dice.spread(1_000, 20_000),
    "lasting",
    "forever",
  ] as const);
  switch (kind) {
    case "drain":
      return { kind, target: dice.pick(["primary", ...REPLICAS] as const), durationMs };
    case "remove":
    case "block":
      return { kind, target: dice.pick(REPLICAS), durationMs };
    case "lostHost":
      return { ...lostHost(dice), target: dice.pick(REPLICAS), durationMs };
    case "deleteKeys":
      return { kind, ttlMs: dice.pick([0, dice.spread(500, 10_000)]), target: "primary", durationMs: 0 };
    case "idle":
      return { kind, target: "primary", durationMs: dice.spread(8_000, 70_000) };
    default:
      return { kind, target: "primary", durationMs: 0 };
  }
}

function randomRareFault(dice: Dice): UntimedFault {
  const kind = dice.pick(RARE_KINDS);
  const target = dice.pick(["primary", "primary", ...REPLICAS] as const);
  const briefMs = dice.spread(1_000, 12_000);
  const durationMs = dice.pick([briefMs, briefMs, "lasting"] as const);
  switch (kind) {
    case "reject":
      return { kind, target, durationMs, ports: dice.pick(["redis", "all"] as const) };
    case "killPod":
    case "diskStall":
      return { kind, target, durationMs };
    case "script":
      // In Valkey, a script can read the current time only after `busy-reply-threshold` (5 s), so it cannot end earlier.
      return { kind, target: "primary", durationMs: 5_000 + Math.round(briefMs / 2) };
    case "disconnect":
    case "resetStats":
      return { kind, target, durationMs: 0 };
    default:
      // The judge allows no extra time for an impairment, and a replica rejoins only after its backup.
      return { kind, target, durationMs: dice.between(5_000, 20_000) };
  }
}

function lostHost(dice: Dice): Action {
  return {
    kind: dice.pick(["shutdown", "slowDeath"] as const),
    leadMs: dice.between(500, 2 * SETTINGS.downAfterMs),
  };
}
