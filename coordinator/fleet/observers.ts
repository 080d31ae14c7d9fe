import { GroupedMap } from "../state/grouped-map.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { compareText } from "../../common/text/compare-text.js";

/** An agent that could check a node remotely. */
export type ObserverCandidate = {
  readonly id: string;
  /** The agent's failure zone. Empty if unknown; such agents do not count as sharing a zone. */
  readonly zone: string;
};

/** Enough to outvote one observer that cannot reach a node, and few enough not to overload the node. */
const OBSERVERS_MAX = 5;
/** Observers that can fail together must not form a majority. */
const PER_ZONE_MAX = 2;

/**
 * Chooses the agents that probe a suspect node. Coordinators that see the same agents make the same choice. It differs
 * between nodes, and changes little when an agent joins or leaves.
 * Source: rendezvous hashing (Thaler and Ravishankar, 1998).
 */
export function chooseObservers(node: NodeRef, candidates: readonly ObserverCandidate[]): readonly string[] {
  const key = hashOf(nodeKey(node));
  // Keeps the best of each zone without a full sort: there may be a thousand suspect nodes and a thousand agents.
  const byZone = new Map<string, Ranked[]>();
  for (const { id, zone } of candidates) {
    const rank = mixBits(key ^ hashOf(id));
    const best = byZone.get(zone);
    if (best === undefined) {
      byZone.set(zone, [{ id, rank }]);
      continue;
    }
    const isFull = best.length === (zone === "" ? OBSERVERS_MAX : PER_ZONE_MAX);
    const last = best[best.length - 1];
    if (isFull && last !== undefined && rank < last.rank) continue;
    best.push({ id, rank });
    best.sort(byRank);
    if (isFull) best.pop();
  }
  return [...byZone.values()]
    .flat()
    .sort(byRank)
    .slice(0, OBSERVERS_MAX)
    .map(({ id }) => id);
}

/** Enough candidates for one node to include agents of every zone. */
const CANDIDATES_MIN = 64;
const RING_SEGMENTS = 128;

/** A hash ring of agents, which finds the observer candidates for a node without scanning the whole fleet. */
export class ObserverRing<Agent> {
  readonly #segments = new GroupedMap<string, Agent>();

  set(id: string, agent: Agent): void {
    this.#segments.set(segmentOf(id, 0), id, agent);
  }

  delete(id: string): void {
    this.#segments.delete(segmentOf(id, 0), id);
  }

  /** The eligible agents that follow the node on the ring (all, in a small fleet), regardless of insertion order. */
  near(node: NodeRef, isEligible: (agent: Agent) => boolean): readonly Agent[] {
    const candidates: Agent[] = [];
    const key = nodeKey(node);
    for (let step = 0; step < RING_SEGMENTS && candidates.length < CANDIDATES_MIN; step++)
      for (const agent of this.#segments.of(segmentOf(key, step)).values())
        if (isEligible(agent)) candidates.push(agent);
    return candidates;
  }
}

function segmentOf(name: string, step: number): string {
  return String((mixBits(hashOf(name)) + step) % RING_SEGMENTS);
}

type Ranked = { readonly id: string; readonly rank: number };

function byRank(left: Ranked, right: Ranked): number {
  return right.rank - left.rank || compareText(left.id, right.id);
}

/** Source: FNV-1a, 32 bits (RFC 9923). */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash;
}

/** Makes every output bit depend on every input bit. Source: the finalizer of MurmurHash3 (Appleby). */
function mixBits(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
