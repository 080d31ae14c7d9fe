/** Changes on their way into the log: waiting to be gathered, or proposed and not yet committed. */
import type { NodeKey, NodeRole, NodeState } from "../../common/model/node.js";

/** What a node should be. */
export type Change = {
  readonly to: NodeState;
  readonly isConclusive: boolean;
  readonly role: NodeRole | null;
  /** As in `Transition`. */
  readonly standby: string;
  /** As in `Transition`. */
  readonly ip: string | undefined;
};

export type Pending = Change & {
  /** When it began to wait, monotonic milliseconds. */
  readonly atMs: number;
};

/** An accusation older than this no longer delays other nodes' cuts. Milliseconds. */
const ACCUSATION_MS = 1_000;

/**
 * Changes in one cut. Each brings the ballots of all coordinators, and applying them holds up every coordinator: what is
 * beyond follows in the next cut, some milliseconds later.
 */
export const CUT_MAX = 250;

/** Mutable and owned by one decider. Never holds two changes of one node. */
export class CutQueue {
  readonly #pending = new Map<NodeKey, Pending>();
  readonly #proposed = new Set<NodeKey>();
  /** Accused and undecided, since when. */
  readonly #accused = new Map<NodeKey, number>();

  /** Null: the node should not change (any more). A change that is the same as before keeps its place. */
  want(key: NodeKey, change: Change | null, nowMs: number): void {
    if (change === null || this.#proposed.has(key)) {
      this.#pending.delete(key);
      return;
    }
    const before = this.#pending.get(key);
    if (before === undefined || !isSameChange(before, change))
      this.#pending.set(key, { atMs: nowMs, ...change });
  }

  accuse(key: NodeKey, isAccused: boolean, nowMs: number): void {
    if (!isAccused) this.#accused.delete(key);
    else if (!this.#accused.has(key)) this.#accused.set(key, nowMs);
  }

  /** Monotonic milliseconds at which what waits must go; infinity: nothing waits. */
  dueAtMs(nowMs: number): number {
    if (this.#pending.size === 0) return Infinity;
    let firstAtMs = Infinity;
    let lastAtMs = Number.NEGATIVE_INFINITY;
    let firstConclusiveAtMs: number | null = null;
    for (const { atMs, isConclusive } of this.#pending.values()) {
      firstAtMs = Math.min(firstAtMs, atMs);
      lastAtMs = Math.max(lastAtMs, atMs);
      if (isConclusive) firstConclusiveAtMs = Math.min(firstConclusiveAtMs ?? Infinity, atMs);
    }
    const changes = this.#pending.size;
    const undecided = this.#accusedWithin(ACCUSATION_MS, nowMs);
    const dying = this.#accusedWithin(BATCHING.conclusiveMaxMs, nowMs);
    return cutDueAtMs({ firstAtMs, lastAtMs, firstConclusiveAtMs, changes, undecided, dying });
  }

  #accusedWithin(durationMs: number, nowMs: number): number {
    let count = 0;
    for (const sinceMs of this.#accused.values()) count += nowMs - sinceMs < durationMs ? 1 : 0;
    return count;
  }

  /** What waits, in a repeatable order, as much as fits into one cut; it is proposed now. */
  take(): readonly (readonly [NodeKey, Pending])[] {
    const taken = [...this.#pending].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, CUT_MAX);
    for (const [key] of taken) {
      this.#pending.delete(key);
      this.#proposed.add(key);
    }
    return taken;
  }

  settle(key: NodeKey): void {
    this.#proposed.delete(key);
  }

  forget(key: NodeKey): void {
    this.#pending.delete(key);
    this.#proposed.delete(key);
    this.#accused.delete(key);
  }

  clear(): void {
    this.#pending.clear();
    this.#proposed.clear();
    this.#accused.clear();
  }
}

export function isSameChange(one: Change, other: Change): boolean {
  return (
    one.to === other.to &&
    one.isConclusive === other.isConclusive &&
    one.role === other.role &&
    one.standby === other.standby &&
    one.ip === other.ip
  );
}

export type Gathering = {
  /** Arrival of the first and of the newest change that waits. Monotonic milliseconds. */
  readonly firstAtMs: number;
  readonly lastAtMs: number;
  /** Arrival of the first conclusive death that waits; null: none does. */
  readonly firstConclusiveAtMs: number | null;
  readonly changes: number;
  /** Other nodes accused lately and not decided yet. */
  readonly undecided: number;
  /** Those of them that were accused a moment ago: they may be dying of the same cause. */
  readonly dying: number;
};

export const BATCHING = {
  /** Silence after which a single change goes. */
  quietMs: 5,
  /** The same once two or more came together, for then a third is likely. */
  quietTogetherMs: 25,
  /** A certain death waits no longer than this, and only while others seem to die with it. */
  conclusiveMaxMs: 150,
  /** Nothing waits longer than this. */
  maxMs: 250,
} as const;

/** When a gathered cut must go, monotonic milliseconds. Nodes that fail together leave together: one cut, one reload. */
export function cutDueAtMs(gathering: Gathering): number {
  const { firstAtMs, lastAtMs, firstConclusiveAtMs, changes, undecided, dying } = gathering;
  const isAlone = changes === 1 && undecided === 0;
  const quietAtMs = lastAtMs + (isAlone ? BATCHING.quietMs : BATCHING.quietTogetherMs);
  if (firstConclusiveAtMs !== null) {
    const limitMs = firstConclusiveAtMs + BATCHING.conclusiveMaxMs;
    return dying > 0 ? limitMs : Math.min(quietAtMs, limitMs);
  }
  const limitMs = firstAtMs + BATCHING.maxMs;
  return undecided > 0 ? limitMs : Math.min(quietAtMs, limitMs);
}
