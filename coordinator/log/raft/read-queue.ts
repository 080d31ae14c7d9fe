import type { RequestId } from "./message.js";

/** A read that waits for the leader to confirm its leadership. `from` is the requesting member. */
export type PendingRead = { readonly from: string; readonly request: RequestId };

type Round = { readonly index: number; readonly reads: readonly PendingRead[] };

/**
 * The ReadIndex protocol for linearizable reads: record the commit index, then confirm with a heartbeat round that no
 * newer leader can have committed more. Reads that arrive during a round share the next one. Source: dissertation,
 * section 6.4.
 */
export class ReadQueue {
  #waiting: PendingRead[] = [];
  #inFlight: Round | null = null;
  #round = 0;

  /** The number of the latest round, which heartbeats carry. */
  get round(): number {
    return this.#round;
  }

  /** Whether to start a round now. Only one is in flight at a time. */
  get isRoundDue(): boolean {
    return this.#waiting.length > 0 && this.#inFlight === null;
  }

  add(read: PendingRead): void {
    this.#waiting.push(read);
  }

  /** Starts a round for all waiting reads at index `commit`. The caller must then send heartbeats. */
  begin(commit: number): void {
    this.#round++;
    this.#inFlight = { index: commit, reads: this.#waiting };
    this.#waiting = [];
  }

  /** Completes the round after a quorum has acknowledged it. */
  confirm(): readonly { readonly read: PendingRead; readonly index: number }[] {
    if (this.#inFlight === null) return [];
    const { index, reads } = this.#inFlight;
    this.#inFlight = null;
    return reads.map((read) => ({ read, index }));
  }

  /** Removes and returns all reads when the leader steps down. */
  abandon(): readonly PendingRead[] {
    const reads = [...(this.#inFlight?.reads ?? []), ...this.#waiting];
    this.#inFlight = null;
    this.#waiting = [];
    return reads;
  }
}
