/** Batches node state changes into decisions, and tracks those that are proposed but not yet committed. */
import type { NodeKey, NodeRole, NodeState, NodeSymptom, ReadObjection } from "../../common/model/node.js";
import { compareText } from "../../common/text/compare-text.js";

/** The desired state of a node. */
export type NodeStateChange = {
  readonly to: NodeState;
  readonly isConclusive: boolean;
  readonly role: NodeRole | null;
  /** Why the node's role keeps it out of rotation. Empty if it does not. */
  readonly standby: string;
  readonly ip: string | undefined;
  readonly runId?: string | undefined;
  readonly symptom?: NodeSymptom | undefined;
  readonly readObjection?: ReadObjection | undefined;
};

export type QueuedChange = NodeStateChange & {
  /** When the change was queued, in monotonic milliseconds. */
  readonly atMs: number;
};

/** A node that has been suspect for this long stops delaying the decisions on other nodes. */
const SUSPECT_WINDOW_MS = 1_000;

/**
 * Limits the changes in one decision: each carries all votes, and applying them blocks every coordinator. The rest
 * follows in the next decision, a few milliseconds later.
 */
export const DECISION_SIZE_MAX = 250;

/** Holds at most one change per node. */
export class DecisionQueue {
  readonly #pending = new Map<NodeKey, QueuedChange>();
  readonly #proposed = new Set<NodeKey>();
  /** Nodes with reported failures but no decision yet, and since when. */
  readonly #suspects = new Map<NodeKey, number>();

  /** Queues a change, or withdraws it if `change` is null. Repeating a change keeps its original time. */
  setChange(key: NodeKey, change: NodeStateChange | null, nowMs: number): void {
    if (change === null || this.#proposed.has(key)) {
      this.#pending.delete(key);
      return;
    }
    const before = this.#pending.get(key);
    if (before === undefined || !isSameChange(before, change))
      this.#pending.set(key, { atMs: nowMs, ...change });
  }

  setSuspect(key: NodeKey, isSuspect: boolean, nowMs: number): void {
    if (!isSuspect) this.#suspects.delete(key);
    else if (!this.#suspects.has(key)) this.#suspects.set(key, nowMs);
  }

  /** When the queued changes must be proposed, in monotonic milliseconds. Infinity if the queue is empty. */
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
    const undecided = this.#suspectsWithin(SUSPECT_WINDOW_MS, nowMs);
    const dying = this.#suspectsWithin(BATCHING.conclusiveMaxMs, nowMs);
    return decisionDueAtMs({ firstAtMs, lastAtMs, firstConclusiveAtMs, changes, undecided, dying });
  }

  #suspectsWithin(durationMs: number, nowMs: number): number {
    let count = 0;
    for (const sinceMs of this.#suspects.values()) count += nowMs - sinceMs < durationMs ? 1 : 0;
    return count;
  }

  /** Removes up to DECISION_SIZE_MAX changes, in deterministic order, and marks them as proposed. */
  take(): readonly (readonly [NodeKey, QueuedChange])[] {
    const taken = [...this.#pending].sort(([a], [b]) => compareText(a, b)).slice(0, DECISION_SIZE_MAX);
    for (const [key] of taken) {
      this.#pending.delete(key);
      this.#proposed.add(key);
    }
    return taken;
  }

  /** Call when the node's proposed change was committed or rejected, so that another can be queued. */
  settle(key: NodeKey): void {
    this.#proposed.delete(key);
  }

  forget(key: NodeKey): void {
    this.#pending.delete(key);
    this.#proposed.delete(key);
    this.#suspects.delete(key);
  }

  clear(): void {
    this.#pending.clear();
    this.#proposed.clear();
    this.#suspects.clear();
  }
}

export function isSameChange(one: NodeStateChange, other: NodeStateChange): boolean {
  return (
    one.to === other.to &&
    one.isConclusive === other.isConclusive &&
    one.role === other.role &&
    one.standby === other.standby &&
    one.ip === other.ip &&
    one.runId === other.runId &&
    one.symptom === other.symptom &&
    one.readObjection === other.readObjection
  );
}

export type BatchState = {
  /** When the oldest and the newest change were queued, in monotonic milliseconds. */
  readonly firstAtMs: number;
  readonly lastAtMs: number;
  /** When the first conclusive failure was queued, if there is one. */
  readonly firstConclusiveAtMs: number | null;
  readonly changes: number;
  /** The number of other nodes that recently became suspect and have no decision yet. */
  readonly undecided: number;
  /** How many of those became suspect within `conclusiveMaxMs`, and may be failing from the same cause. */
  readonly dying: number;
};

export const BATCHING = {
  /** Debounce time for a single change. */
  quietMs: 5,
  /** Debounce time for two or more changes, when further ones are likely. */
  quietTogetherMs: 25,
  /** Maximum delay of a conclusive failure, while other nodes seem to be failing with it. */
  conclusiveMaxMs: 150,
  /** Maximum delay of any change. */
  maxMs: 250,
} as const;

/** When a batch is due. Batching puts nodes that fail together into one decision and one proxy reload. */
export function decisionDueAtMs(batch: BatchState): number {
  const { firstAtMs, lastAtMs, firstConclusiveAtMs, changes, undecided, dying } = batch;
  const isAlone = changes === 1 && undecided === 0;
  const quietAtMs = lastAtMs + (isAlone ? BATCHING.quietMs : BATCHING.quietTogetherMs);
  if (firstConclusiveAtMs !== null) {
    const limitMs = firstConclusiveAtMs + BATCHING.conclusiveMaxMs;
    return dying > 0 ? limitMs : Math.min(quietAtMs, limitMs);
  }
  const limitMs = firstAtMs + BATCHING.maxMs;
  return undecided > 0 ? limitMs : Math.min(quietAtMs, limitMs);
}
