/** The one rule for rotation: rank a cluster's nodes, and use the best. Pure. */
import type { PolicyConfig } from "../../../common/config/schema/cluster.js";
import { groupBy } from "../../../common/group-by.js";
import type { Placement } from "../../../common/model/node.js";
import { compareText } from "../../../common/text/compare-text.js";
import type { NodeRecord } from "../model.js";
import { heldStateOf, isActive } from "../state.js";
import { hasFailedRecently, isSuppressed } from "./damping.js";
import { failsRequests } from "./request-failures.js";

/** Best first. `slow` and `erring` are doubtful: the cluster may be overloaded, or the check wrong. */
const RANKS = ["healthy", "unstable", "slow", "erring", "failing", "unreachable"] as const;
type Rank = (typeof RANKS)[number];

export type RankingInputs = {
  readonly policy: PolicyConfig;
  /** The number of nodes that should serve, including those whose failure is conclusive. */
  readonly size: number;
  readonly isInPanic: boolean;
  readonly atMs: number;
};

/** Places the nodes that no override or role has placed. The rotation is always a prefix of the ranking. */
export function chooseRotation(
  nodes: readonly NodeRecord[],
  inputs: RankingInputs,
): ReadonlyMap<NodeRecord, Placement> {
  const { policy, size, isInPanic } = inputs;
  const budget = allowedRemovals(size, policy.removalBudget);
  // Degraded nodes cause no panic, but they too must not leave the load to a small rest.
  const fewest = Math.floor(size * (1 - Math.max(policy.panicThreshold, policy.removalBudget)));
  const ranked = nodes.map((node) => ({ node, rank: rankOf(node, inputs) })).sort(bestFirst);
  const byRank = groupBy(ranked, ({ rank }) => rank);
  const best = ranked[0]?.rank;

  let used = 0;
  let better = 0;
  for (const [rank, peers] of byRank) {
    const isDoubtful = rank === "unstable" || rank === "slow" || rank === "erring";
    let wanted = 0;
    if (rank === "healthy" || (isInPanic && (isDoubtful || rank === best))) wanted = peers.length;
    else if (rank === "unstable") wanted = canSpareUnstable(nodes, inputs) ? 0 : peers.length;
    else if (rank === "slow")
      wanted = Math.max(peers.length - budget, Math.min(peers.length, fewest - better));
    else if (rank === best) wanted = peers.length - budget;
    if (wanted > 0) used = better + wanted;
    better += peers.length;
  }
  // Whatever the policy, the rotation is not empty while any node passes its checks.
  const top = ranked.filter(({ rank }) => rank === best).map(({ node }) => node);
  if (nodes.some(passesChecks)) used = Math.max(used, top.filter(passesChecks).length || top.length);

  return new Map(ranked.map((each, at) => [each.node, placementOf(each, at < used, isInPanic)]));
}

/** Damping helps only against a node that is less stable than the others, not after a deploy or a shared fault. */
export function canSpareUnstable(nodes: readonly NodeRecord[], inputs: RankingInputs): boolean {
  const { policy, size, isInPanic, atMs } = inputs;
  const steady = nodes.filter((node) => rankOf(node, inputs) === "healthy" && !hasFailedRecently(node, atMs));
  return !isInPanic && steady.length >= size - allowedRemovals(size, policy.removalBudget);
}

/** How many nodes of a cluster may be out of rotation on doubtful evidence. `share` is from 0 to 1. */
export function allowedRemovals(size: number, share: number): number {
  return Math.max(1, Math.floor(size * share));
}

function rankOf(node: NodeRecord, { policy, atMs }: RankingInputs): Rank {
  if (heldStateOf(node) === "down" && node.symptom === "unreachable") return "unreachable";
  if (failsRequests(node, policy)) return "failing";
  if (heldStateOf(node) !== "healthy") return node.symptom === "erring" ? "erring" : "slow";
  // No other node can take a primary's traffic, so damping it would only prolong an outage.
  return policy.isDampingEnabled && node.role !== "primary" && isSuppressed(node, atMs)
    ? "unstable"
    : "healthy";
}

type Ranked = { readonly node: NodeRecord; readonly rank: Rank };

/** Among equals, those in rotation stay. Healthy nodes need no order, and there may be thousands. */
function bestFirst(a: Ranked, b: Ranked): number {
  if (a.rank !== b.rank || a.rank === "healthy") return RANKS.indexOf(a.rank) - RANKS.indexOf(b.rank);
  return (
    Number(passesChecks(b.node)) - Number(passesChecks(a.node)) ||
    Number(isActive(b.node)) - Number(isActive(a.node)) ||
    compareText(b.node.addr, a.node.addr)
  );
}

/** A degraded node is better than none, unless it has a role: it may then return stale data. */
function passesChecks(node: NodeRecord): boolean {
  return heldStateOf(node) === "healthy" || (heldStateOf(node) === "degraded" && node.role === null);
}

function placementOf({ node, rank }: Ranked, isUsed: boolean, isInPanic: boolean): Placement {
  if (heldStateOf(node) !== "healthy")
    return isUsed ? { place: "in", rule: isInPanic ? "panic" : "budget" } : { place: "out", rule: "state" };
  return isUsed
    ? { place: "in", rule: "state" }
    : { place: "out", rule: rank === "unstable" ? "damping" : "requests" };
}
