/** The rotation rules below feature level 23. Old log entries must replay as they did, so these never change. */
import { groupBy } from "../../../common/group-by.js";
import type { Placement } from "../../../common/model/node.js";
import { compareText } from "../../../common/text/compare-text.js";
import { soleClaimant } from "../failover/primary.js";
import { allows } from "../features.js";
import type { NodeRecord, StateView } from "../model.js";
import { heldStateOf } from "../state.js";
import { isSuppressed } from "../nodes/damping.js";
import { placeOfUnknown } from "../nodes/place-of-unknown.js";
import { allowedRemovals } from "../nodes/ranking.js";
import type { RankingInputs } from "../nodes/ranking.js";

type LegacyInputs = RankingInputs & {
  readonly state: Pick<StateView, "nodes" | "config" | "failovers" | "featureLevel">;
  readonly cluster: string;
  /** The nodes that the removal budget protects. */
  readonly counted: readonly NodeRecord[];
  /** The committed primary. Undefined with `failover: manual` or `off`. */
  readonly primary: NodeRecord | null | undefined;
};

/** Like `chooseRotation`, but also for nodes that take no traffic. */
export function legacyRotation(
  nodes: readonly NodeRecord[],
  { state, cluster, counted, primary, policy, isInPanic, atMs }: LegacyInputs,
): ReadonlyMap<NodeRecord, Placement> {
  const undamped =
    primary !== undefined && allows(state, "undampedPrimary") ? primary : soleClaimant(state, cluster);
  const budget = new RemovalBudget(state, counted, policy.removalBudget, atMs);
  const place = (node: NodeRecord): Placement => {
    if (node.state === "unknown") return placeOfUnknown(node);
    if (node.state === "healthy")
      return node.addr !== undamped?.addr && policy.isDampingEnabled && !isInPanic && isSuppressed(node, atMs)
        ? { place: "out", rule: "damping" }
        : { place: "in", rule: "state" };
    if (isInPanic) return { place: "in", rule: "panic" };
    const hasTraffic = node.rotation.place !== "out" && node.rotation.rule !== "overlay";
    const refusal = hasTraffic ? budget.take(node) : null;
    return refusal === null ? { place: "out", rule: "state" } : { place: "in", rule: refusal };
  };
  const downFirst = nodes.toSorted(
    (a, b) => Number(b.state === "down") - Number(a.state === "down") || compareText(a.addr, b.addr),
  );
  return new Map(downFirst.map((node) => [node, place(node)]));
}

/** The rate limit: on average, one removal per this interval. */
const PACE_MS = 2_000;
/** The share of a cluster that may be removed in one burst. */
const BURST_SHARE = 0.1;
const BAD_ZONE_SLOWDOWN = 10;

class RemovalBudget {
  readonly #state: Pick<StateView, "nodes">;
  readonly #allowed: number;
  readonly #burst: number;
  /** Nodes out of rotation: in total, within the rate limit's window, and within a failing zone's longer window. */
  readonly #used: { all: number; recent: number; recentInBadZone: number };
  #badZones: ReadonlySet<string> | null = null;

  /** `counted` are the nodes that the budget protects. `share` is `policy.removalBudget`, from 0 to 1. */
  constructor(state: Pick<StateView, "nodes">, counted: readonly NodeRecord[], share: number, atMs: number) {
    this.#state = state;
    this.#allowed = allowedRemovals(counted.length, share);
    this.#burst = Math.max(1, Math.floor(counted.length * BURST_SHARE));
    const agesMs = counted.filter(usesBudget).map(({ rotation }) => atMs - rotation.sinceMs);
    const within = (paceMs: number): number => agesMs.filter((ageMs) => ageMs < paceMs * this.#burst).length;
    this.#used = {
      all: agesMs.length,
      recent: within(PACE_MS),
      recentInBadZone: within(PACE_MS * BAD_ZONE_SLOWDOWN),
    };
  }

  /** Consumes one removal and returns null, or returns the limit that forbids it. */
  take({ zone }: NodeRecord): "budget" | "pace" | null {
    const used = this.#used;
    if (used.all >= this.#allowed) return "budget";
    this.#badZones ??= badZones(this.#state);
    if ((this.#badZones.has(zone) ? used.recentInBadZone : used.recent) >= this.#burst) return "pace";
    used.all++;
    used.recent++;
    used.recentInBadZone++;
    return null;
  }
}

/** Whether the node is out of rotation on inconclusive evidence, or because of flap damping. */
function usesBudget({ rotation: { place, rule } }: NodeRecord): boolean {
  return place === "out" && (rule === "state" || rule === "damping");
}

/** Zones in which over 55% and at least three nodes are unhealthy, which suggests a fault of the whole zone. */
function badZones({ nodes }: Pick<StateView, "nodes">): ReadonlySet<string> {
  const zoned = [...nodes.values()].filter(({ zone }) => zone !== "");
  const names = new Set<string>();
  for (const [name, members] of groupBy(zoned, ({ zone }) => zone)) {
    const bad = members.map(heldStateOf).filter((held) => held === "down" || held === "degraded").length;
    if (bad >= 3 && bad > 0.55 * members.length) names.add(name);
  }
  return names;
}
