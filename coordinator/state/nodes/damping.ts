/** Flap damping: delays the return to rotation of a node that fails repeatedly. Source: RFC 2439. */
import type { NodeState } from "../../../common/model/node.js";
import type { NodeRecord } from "../model.js";

/** The penalty that a node gets when its state worsens to `down` or `degraded`. */
export const DAMPING_PENALTY = { down: 1_000, degraded: 500 } as const;
export const DAMPING_MAX = 12_000;
export const DAMPING_HALF_LIFE_MS = 60_000;
/** Decay has a resolution of 60 s / 2^10. Finer steps would change a penalty of 12,000 by less than 10. */
const STEPS = 10;

type Damping = NodeRecord["damping"];

/**
 * The penalty at `nowMs`. Coordinators must agree to the last bit, so this uses only operations that every machine
 * rounds identically. `Math.pow` may differ between Node versions.
 */
export function decayedPenalty(damping: Damping, nowMs: number): number {
  let remainingMs = Math.max(0, nowMs - damping.atMs);
  let penalty = damping.penalty;
  while (remainingMs >= DAMPING_HALF_LIFE_MS && penalty > 0) {
    penalty = penalty < 1 ? 0 : penalty / 2;
    remainingMs -= DAMPING_HALF_LIFE_MS;
  }
  let stepMs = DAMPING_HALF_LIFE_MS;
  let factor = 0.5;
  for (let step = 0; step < STEPS; step++) {
    stepMs /= 2;
    factor = Math.sqrt(factor);
    if (remainingMs >= stepMs) {
      penalty *= factor;
      remainingMs -= stepMs;
    }
  }
  return penalty;
}

/** A node whose penalty reaches this value is suppressed. */
const SUPPRESS_AT = 2_500;
/** Suppression ends when the penalty has decayed to this value. */
const REUSE_AT = 750;
/** The longest suppression, in half-lives. */
const HALF_LIVES_MAX = 4;

/** Whether the node left rotation for a failure, and has failed too often to return yet. */
export function isSuppressed(node: NodeRecord, nowMs: number): boolean {
  const { rotation } = node;
  if (rotation.place !== "out" || !["state", "certain", "damping"].includes(rotation.rule)) return false;
  return hasFlappedRecently(node, nowMs);
}

/** Whether the node's last failure was one of many, and is recent enough to count. */
export function hasFlappedRecently({ damping }: NodeRecord, nowMs: number): boolean {
  const hasExpired = nowMs - damping.atMs >= HALF_LIVES_MAX * DAMPING_HALF_LIFE_MS;
  return damping.penalty >= SUPPRESS_AT && !hasExpired && decayedPenalty(damping, nowMs) > REUSE_AT;
}

/** True for about 25 s after a single failure, and longer after several. */
export function hasFailedRecently({ damping }: NodeRecord, nowMs: number): boolean {
  return damping.penalty > REUSE_AT && decayedPenalty(damping, nowMs) > REUSE_AT;
}

/** When suppression ends, in Unix milliseconds. For display only: coordinators may round it differently. */
export function returnAtMs({ penalty, atMs }: Damping): number {
  const halfLives = Math.min(Math.log2(Math.max(penalty / REUSE_AT, 1)), HALF_LIVES_MAX);
  return Math.ceil(atMs + halfLives * DAMPING_HALF_LIFE_MS);
}

const SEVERITY: Readonly<Record<NodeState, number>> = { healthy: 0, unknown: 0, degraded: 1, down: 2 };

/** The penalty after a state change. Only a change for the worse from the last known state `held` adds to it. */
export function dampingAfter(damping: Damping, held: NodeState, to: NodeState, atMs: number): Damping {
  if ((to !== "down" && to !== "degraded") || SEVERITY[to] <= SEVERITY[held]) return damping;
  const penalty = Math.min(DAMPING_MAX, decayedPenalty(damping, atMs) + DAMPING_PENALTY[to]);
  return { penalty, atMs };
}
