/** The schedules of `--wait-replicas`. Most leave some replicas behind, and then lose the servers that have the newest writes. */
import { Dice } from "./dice.js";
import { randomFaults, randomSetup } from "./random-schedule.js";
import type { UntimedFault } from "./random-schedule.js";
import { SETTINGS } from "./schedule.js";
import type { Action, Fault, Schedule, Target, Wait } from "./schedule.js";

const REPLICAS = ["first replica", "second replica", "third replica", "fourth replica"] as const;
const HALVES = ["first half of the replicas", "second half of the replicas"] as const;

type Start = Pick<Fault, "after" | "delayMs">;

const IMMEDIATELY: Start = { after: "previous", delayMs: 0 };

export function waitSchedule(seed: number, replicas: Wait["replicas"]): Schedule {
  const dice = new Dice(seed);
  const base = randomSetup(dice, replicas === 1 ? "three" : "zones");
  // Redis 7.0 has no WAITAOF.
  const isAof = base.server === "valkey" && base.persistence.startsWith("aof") && dice.chance(0.6);
  const wait = { replicas, isAof, isDeclared: true };
  const setup = { ...base, wait };
  if (dice.chance(0.2)) return { seed, setup, faults: randomFaults(dice, setup) };
  const others = (): readonly Fault[] =>
    dice.chance(0.25) ? randomFaults(dice, setup).slice(0, dice.between(1, 2)) : [];
  const before = others();
  const prelude = randomPrelude(dice, wait);
  const faults = [...before, ...prelude.faults, ...jointLoss(dice, wait, prelude.next)];
  if (dice.chance(0.2))
    faults.push(...jointLoss(dice, wait, { after: "promotion", delayMs: dice.spread(1, 4_000) }));
  const [first, ...rest] = others();
  if (first !== undefined) faults.push({ ...first, delayMs: dice.spread(200, 12_000) }, ...rest);
  return { seed, setup, faults };
}

/** A promotion, a restart of a replica, or nothing. `next` is soon afterwards. */
function randomPrelude(dice: Dice, wait: Wait): { readonly faults: readonly Fault[]; readonly next: Start } {
  const replica = dice.pick(REPLICAS.slice(0, 2 * wait.replicas));
  const [durationMs, soonMs] = [dice.spread(300, 3_000), dice.spread(10, 4_000)];
  const crash = { kind: "crash", programs: ["redis"], isWiped: dice.chance(0.3), durationMs } as const;
  const afterPromotion = { after: "promotion", delayMs: soonMs } as const;
  const [fault, next] = dice.pick<readonly [UntimedFault | null, Start]>([
    [null, IMMEDIATELY],
    [null, { after: "previous", delayMs: soonMs }],
    [{ ...crash, target: "primary" }, afterPromotion],
    [{ kind: "switchover", target: replica, durationMs: 0 }, afterPromotion],
    [
      { ...crash, target: replica },
      { after: "previous", delayMs: durationMs + soonMs },
    ],
  ]);
  return { faults: fault === null ? [] : [{ ...fault, ...IMMEDIATELY }], next };
}

/** Half of the replicas fall behind. Then the primary is lost with all others, or with all but one of them. */
function jointLoss(dice: Dice, { replicas, isAof }: Wait, start: Start): readonly Fault[] {
  const half = dice.pick([0, 1] as const);
  const confirming = REPLICAS.slice((1 - half) * replicas, (2 - half) * replicas);
  const lost = dice.chance(0.8) ? confirming : confirming.toSpliced(dice.between(0, replicas - 1), 1);
  // WAITAOF takes up to two seconds. Most replicas stay within `max_lag`, so that nothing else forbids their promotion.
  const lagMs = dice.spread(isAof ? 1_500 : 300, SETTINGS.maxLagMs + 1_000);
  const losses = [...lost, "primary" as const].map((target, at) => ({
    ...randomLoss(dice, target),
    after: "previous" as const,
    delayMs: at === 0 ? lagMs : dice.pick([0, 0, dice.spread(10, 500)]),
  }));
  if (dice.chance(0.1)) return losses.map((loss, at) => (at === 0 ? { ...loss, ...start } : loss));
  const untilLossMs = losses.reduce((sum, { delayMs }) => sum + delayMs, 0);
  const cut = { kind: "cut", peers: "primary", direction: "both", flap: null } as const;
  const action = dice.pick<Action>([cut, cut, cut, cut, cut, { kind: "stall", programs: ["redis"] }]);
  // When the link returns, the kernel of a crashed primary still delivers what Redis had sent.
  const durationMs =
    untilLossMs + (dice.chance(0.75) ? dice.between(8_000, 25_000) : dice.spread(100, 6_000));
  return [{ ...action, target: HALVES[half], durationMs, ...start }, ...losses];
}

/** Each loss has its own duration, so the servers return in any order. Most outlast `down_after`. */
function randomLoss(dice: Dice, target: Target): UntimedFault {
  const ofServer = dice.pick<Action>([
    { kind: "crash", programs: ["redis"], isWiped: false },
    { kind: "crash", programs: ["redis"], isWiped: false },
    { kind: "crash", programs: dice.pick([["redis"], ["redis", "agent"]] as const), isWiped: false },
    { kind: "crash", programs: ["redis"], isWiped: true },
    { kind: "stall", programs: ["redis"] },
  ]);
  const partition = { kind: "cut", peers: "all", direction: "both", flap: null } as const;
  const ofHost = dice.pick<Action>([
    { kind: "powerLoss" },
    { kind: "powerLoss" },
    partition,
    partition,
    { kind: "freeze" },
  ]);
  // The loss of a second host often takes the coordinators' majority, and then nothing could be promoted anyway.
  const action = dice.chance(target === "primary" ? 0.5 : 0.25) ? ofHost : ofServer;
  const { downAfterMs } = SETTINGS;
  const longMs = dice.between(downAfterMs + 1_000, 5 * downAfterMs);
  const durationMs = dice.pick([
    "lasting",
    "lasting",
    longMs,
    longMs,
    longMs,
    dice.spread(300, downAfterMs),
  ] as const);
  return { ...action, target, durationMs };
}
