import type { ClusterduckError } from "../../../common/errors.js";
import { overloadedError, unconfirmedReadError } from "../log-errors.js";
import type { RaftCore } from "../raft/core.js";
import type { ReadOutcome } from "../raft/ready.js";

type Barrier = {
  readonly createdAtMs: number;
  readonly resolve: (index: number) => void;
  readonly reject: (error: ClusterduckError) => void;
};

const ACTION = "Cannot read the latest state";
const MAX_PENDING_READS = 100_000;

/**
 * Linearizable reads that wait for a read index. Concurrent reads share one ReadIndex request. If it fails because the
 * leader changed, it is sent again, which is safe because it is idempotent.
 */
export class ReadBarriers {
  readonly #clientId: string;
  readonly #timeoutMs: number;
  #queue: Barrier[] = [];
  readonly #inFlight = new Map<number, readonly Barrier[]>();
  #sequence = 0;
  #pendingCount = 0;
  #isPaused = false;

  /** @param clientId Identifies this process in requests to the leader. It changes at every restart. */
  constructor(clientId: string, timeoutMs: number) {
    this.#clientId = clientId;
    this.#timeoutMs = timeoutMs;
  }

  get isEmpty(): boolean {
    return this.#pendingCount === 0;
  }

  add(nowMs: number): Promise<number> {
    if (this.#pendingCount >= MAX_PENDING_READS)
      return Promise.reject(overloadedError(ACTION, `${this.#pendingCount} reads`));
    this.#pendingCount++;
    return new Promise((resolve, reject) => {
      this.#queue.push({ createdAtMs: nowMs, resolve, reject });
    });
  }

  submit(core: RaftCore): void {
    if (this.#isPaused || this.#queue.length === 0 || core.leaderId === null) return;
    const sequence = ++this.#sequence;
    this.#inFlight.set(sequence, this.#queue.splice(0));
    core.readIndex({ client: this.#clientId, sequence });
  }

  onOutcome(outcome: ReadOutcome): void {
    const { sequence } = outcome.request;
    const barriers = this.#inFlight.get(sequence);
    if (barriers === undefined) return;
    this.#inFlight.delete(sequence);
    if (outcome.kind === "confirmed") {
      this.#pendingCount -= barriers.length;
      for (const { resolve } of barriers) resolve(outcome.index);
    } else {
      this.#queue = [...barriers, ...this.#queue];
      this.#isPaused = true;
    }
  }

  /** Allows requests again after a failed one, because there may be a new leader. */
  resume(): void {
    this.#isPaused = false;
  }

  tick(nowMs: number): void {
    this.resume();
    const isExpired = ({ createdAtMs }: Barrier): boolean => nowMs - createdAtMs >= this.#timeoutMs;
    for (const [sequence, barriers] of this.#inFlight) {
      if (!barriers.some(isExpired)) continue;
      this.#expire(barriers.filter(isExpired));
      const remaining = barriers.filter((barrier) => !isExpired(barrier));
      if (remaining.length > 0) this.#inFlight.set(sequence, remaining);
      else this.#inFlight.delete(sequence);
    }
    if (!this.#queue.some(isExpired)) return;
    this.#expire(this.#queue.filter(isExpired));
    this.#queue = this.#queue.filter((barrier) => !isExpired(barrier));
  }

  rejectAll(error: ClusterduckError): void {
    this.#reject(this.#queue.splice(0), error);
    for (const barriers of this.#inFlight.values()) this.#reject(barriers, error);
    this.#inFlight.clear();
  }

  #expire(barriers: readonly Barrier[]): void {
    this.#reject(barriers, unconfirmedReadError(ACTION, this.#timeoutMs));
  }

  #reject(barriers: readonly Barrier[], error: ClusterduckError): void {
    this.#pendingCount -= barriers.length;
    for (const { reject } of barriers) reject(error);
  }
}
