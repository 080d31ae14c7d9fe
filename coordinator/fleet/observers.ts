import { Grouped } from "../state/grouped.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";

/** An agent that could look at a node from elsewhere. */
export type ObserverCandidate = {
  readonly id: string;
  /** Empty: not known, and then it shares its zone with nobody. */
  readonly zone: string;
};

/** Enough to outvote one observer that cannot reach a node, few enough to be no load on it. */
const OBSERVERS_MAX = 5;
/** What fails together must not be a majority of them. */
const PER_ZONE_MAX = 2;

/**
 * The agents that are asked to look at a node when somebody doubts it: the same for every coordinator that
 * sees the same agents, others for other nodes, and mostly the same when an agent comes or goes.
 * Source: rendezvous hashing (Thaler and Ravishankar, 1998).
 */
export function chooseObservers(node: NodeRef, candidates: readonly ObserverCandidate[]): readonly string[] {
  const key = hashOf(nodeKey(node));
  // The best of each zone, without sorting all: a thousand nodes may be doubted at once, and a thousand agents be there.
  const byZone = new Map<string, Ranked[]>();
  for (const { id, zone } of candidates) {
    const rank = mixed(key ^ hashOf(id));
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

/** Of so many agents the observers of one node are chosen: enough to have some of every zone among them. */
const CANDIDATES = 64;
const ARCS = 128;

/** Agents on a ring, so that a doubted node finds its candidates without a look at all of ten thousand. */
export class ObserverRing<Agent> {
  readonly #arcs = new Grouped<string, Agent>();

  set(id: string, agent: Agent): void {
    this.#arcs.set(arcOf(id, 0), id, agent);
  }

  delete(id: string): void {
    this.#arcs.delete(arcOf(id, 0), id);
  }

  /** All that are fit where they are few; else those that follow the node on the ring, whenever each has come. */
  near(node: NodeRef, isFit: (agent: Agent) => boolean): readonly Agent[] {
    const found: Agent[] = [];
    const key = nodeKey(node);
    for (let step = 0; step < ARCS && found.length < CANDIDATES; step++)
      for (const agent of this.#arcs.of(arcOf(key, step)).values()) if (isFit(agent)) found.push(agent);
    return found;
  }
}

function arcOf(name: string, step: number): string {
  return String((mixed(hashOf(name)) + step) % ARCS);
}

type Ranked = { readonly id: string; readonly rank: number };

function byRank(left: Ranked, right: Ranked): number {
  return right.rank - left.rank || compare(left.id, right.id);
}

/** Source: FNV-1a, 32 bits (RFC 9923). */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash;
}

/** Every bit depends on all others. Source: the finaliser of MurmurHash3 (Appleby). */
function mixed(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

function compare(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
