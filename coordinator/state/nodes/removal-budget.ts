/**
 * Bounds what timeouts and errors may take out of rotation: a fault of ours (or of the network) looks like many bad
 * nodes at once. Certain deaths are exempt. What was taken lately is read from the nodes themselves, so that every
 * member, and the next leader, counts alike.
 */
import type { NodeRecord, StateView } from "../model.js";
import { heldStateOf } from "../state.js";

/** After a first share of the cluster, one node in this time. Milliseconds. */
const PACE_MS = 2_000;
/** Share of a cluster that may go at once before the pace counts. */
const BURST_SHARE = 0.1;
/** By how much a bad zone slows removals. */
const BAD_ZONE_SLOWER = 10;

export class RemovalBudget {
  readonly #state: Pick<StateView, "nodes">;
  readonly #allowed: number;
  readonly #burst: number;
  /** How many it keeps out, how many of them left lately, and how many at the pace of a bad zone. */
  readonly #taken: { all: number; lately: number; latelyInBadZone: number };
  #badZones: ReadonlySet<string> | null = null;

  /** `counted`: those of the cluster that it protects. `share`: `policy.removalBudget`, 0 to 1. */
  constructor(state: Pick<StateView, "nodes">, counted: readonly NodeRecord[], share: number, atMs: number) {
    this.#state = state;
    this.#allowed = allowedRemovals(counted.length, share);
    this.#burst = Math.max(1, Math.floor(counted.length * BURST_SHARE));
    const agesMs = counted.filter(isTaken).map(({ rotation }) => atMs - rotation.sinceMs);
    const within = (paceMs: number): number => agesMs.filter((ageMs) => ageMs < paceMs * this.#burst).length;
    this.#taken = {
      all: agesMs.length,
      lately: within(PACE_MS),
      latelyInBadZone: within(PACE_MS * BAD_ZONE_SLOWER),
    };
  }

  /** Takes one removal, or says what forbids it. */
  take({ zone }: NodeRecord): "budget" | "pace" | null {
    const taken = this.#taken;
    if (taken.all >= this.#allowed) return "budget";
    this.#badZones ??= badZones(this.#state);
    if ((this.#badZones.has(zone) ? taken.latelyInBadZone : taken.lately) >= this.#burst) return "pace";
    taken.all++;
    taken.lately++;
    taken.latelyInBadZone++;
    return null;
  }
}

export function allowedRemovals(size: number, share: number): number {
  return Math.max(1, Math.floor(size * share));
}

/** Out on evidence that may be wrong, or back in health and not yet let in. */
function isTaken({ rotation: { place, rule } }: NodeRecord): boolean {
  return place === "out" && (rule === "state" || rule === "damping");
}

/** Over 55 % and at least three nodes are bad: something larger than a node fails there, so go slowly. */
function badZones({ nodes }: Pick<StateView, "nodes">): ReadonlySet<string> {
  const zones = new Map<string, { size: number; bad: number }>();
  for (const node of nodes.values()) {
    if (node.zone === "") continue;
    const zone = zones.get(node.zone) ?? { size: 0, bad: 0 };
    const held = heldStateOf(node);
    const isBad = held === "down" || held === "degraded";
    zones.set(node.zone, { size: zone.size + 1, bad: zone.bad + (isBad ? 1 : 0) });
  }
  return new Set(
    [...zones].filter(([, { size, bad }]) => bad >= 3 && bad > 0.55 * size).map(([name]) => name),
  );
}
