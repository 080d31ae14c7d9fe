import { Inflights } from "./inflights.js";
import type { InflightLimits } from "./inflights.js";

/**
 * `probe`: the match index is unknown, so the leader sends one append at a time. `replicate`: the logs match, so
 * appends are pipelined. `snapshot`: the peer needs entries that the leader has compacted.
 */
export type ProgressState = "probe" | "replicate" | "snapshot";

/** The leader's replication progress and flow control for one peer. */
export class PeerProgress {
  /** Empty outside `replicate`. Each append in it ends after `match` and before `next`. */
  readonly #inflights: Inflights;
  #state: ProgressState = "probe";
  /** Never decreases, and only an acknowledgement raises it. Otherwise an entry could commit without a quorum. */
  #match = 0;
  /** Always above `match`. In `replicate`, the entries between the two are in flight. */
  #next: number;
  /** In `probe`: wait for the reply to the append in flight, or at most until the next heartbeat reply. */
  #isProbePaused = false;
  /** In `replicate`: the peer is behind, so an append must check whether earlier ones were lost. */
  #needsLossCheck = false;
  /** Below `next`, because a peer commits only entries that it was sent. 0 outside `replicate`. */
  #sentCommit = 0;
  /** The last index of the snapshot in flight, during which no append is sent. 0 outside `snapshot`. */
  #snapshotIndex = 0;
  #silentTicks = 0;
  #hasResponded = false;
  #owesHeartbeatReply = true;
  /** Never decreases, so a late reply cannot revoke the confirmation of a read. */
  #ackedRound = 0;
  #hasLostEntries = false;

  /** `next` is the first index to try, initially one after the leader's last entry. */
  constructor(next: number, limits: InflightLimits) {
    this.#next = next;
    this.#inflights = new Inflights(limits);
  }

  get state(): ProgressState {
    return this.#state;
  }

  /** The highest index known to be durable on the peer. */
  get match(): number {
    return this.#match;
  }

  /** Index of the first entry of the next append. */
  get next(): number {
    return this.#next;
  }

  /** Ticks since the peer's last message. Starts at 0, so a new peer has one election timeout to respond. */
  get silentTicks(): number {
    return this.#silentTicks;
  }

  /** Whether the peer has sent any message in this term. */
  get hasResponded(): boolean {
    return this.#hasResponded;
  }

  /** The latest heartbeat round that the peer has acknowledged. */
  get ackedRound(): number {
    return this.#ackedRound;
  }

  /**
   * Whether the peer rejects entries that it acknowledged earlier, as happens after its disk is wiped. It cannot catch
   * up: the operator must remove it and add it again under another id.
   */
  get hasLostEntries(): boolean {
    return this.#hasLostEntries;
  }

  /** The commit index last sent to the peer. */
  get sentCommit(): number {
    return this.#sentCommit;
  }

  get inflightMessages(): number {
    return this.#inflights.count;
  }

  /** Whether the next append may carry entries. An empty append is always allowed. */
  get canSendEntries(): boolean {
    return this.#state !== "replicate" || !this.#inflights.isFull;
  }

  /** Whether the next append needs a reply even if it is empty. */
  get needsReply(): boolean {
    return this.#state !== "replicate" || this.#needsLossCheck;
  }

  /** Whether the leader expects nothing from the peer, given its last index and heartbeat round. */
  isSettled(last: number, round: number): boolean {
    return !this.#owesHeartbeatReply && !this.needsReply && this.#match === last && this.#ackedRound >= round;
  }

  onHeartbeatSent(): void {
    this.#owesHeartbeatReply = true;
  }

  tick(): void {
    this.#silentTicks++;
  }

  recordContact(): void {
    this.#silentTicks = 0;
    this.#hasResponded = true;
  }

  /** Whether to send an append now, given the leader's last index and commit index. */
  shouldSendAppend(last: number, commit: number): boolean {
    switch (this.#state) {
      case "probe":
        return !this.#isProbePaused;
      case "replicate":
        if (this.#needsLossCheck) return true;
        return (
          this.canSendEntries && (this.#next <= last || this.#sentCommit < Math.min(commit, this.#next - 1))
        );
      case "snapshot":
        return false;
    }
  }

  /** Records an append with `bytes` of entries up to index `last`. For an empty append, `last` is `next - 1`. */
  onAppendSent(last: number, bytes: number, commit: number): void {
    if (this.#state === "probe") {
      this.#isProbePaused = true;
      return;
    }
    this.#needsLossCheck = false;
    this.#sentCommit = Math.min(commit, last);
    if (last < this.#next) return;
    this.#next = last + 1;
    this.#inflights.add(last, bytes);
  }

  onSnapshotSent(index: number): void {
    this.#enterState("snapshot");
    this.#snapshotIndex = index;
  }

  /** `base` is the index before the leader's first uncompacted entry. */
  onAccepted(match: number, base: number): void {
    this.#hasLostEntries = false;
    this.#match = Math.max(this.#match, match);
    this.#next = Math.max(this.#next, this.#match + 1);
    if (this.#state === "replicate") this.#inflights.freeUpTo(this.#match);
    else if (this.#state === "probe" || this.#match >= base) this.#enterState("replicate");
  }

  /** The peer lacks the entry at `rejectedIndex`. Backs up to `retryIndex`, unless the rejection is stale. */
  onRejected(rejectedIndex: number, retryIndex: number): void {
    if (this.#state === "snapshot") return;
    if (rejectedIndex <= this.#match) {
      this.#hasLostEntries = this.#match > 0;
      return;
    }
    if (this.#state === "probe" && rejectedIndex !== this.#next - 1) return;
    this.#enterState("probe");
    this.#next = Math.max(this.#match + 1, Math.min(rejectedIndex, retryIndex));
  }

  /** If the peer's log or commit index is behind, schedules an append in case an earlier one was lost. */
  onHeartbeatReply(round: number, peerCommit: number, last: number, commit: number): void {
    this.#ackedRound = Math.max(this.#ackedRound, round);
    this.#owesHeartbeatReply = false;
    this.#isProbePaused = false;
    this.#needsLossCheck = this.#match < last || peerCommit < Math.min(commit, this.#match);
  }

  /** Falls back to probing, because the in-flight appends may be lost. */
  onUnreachable(): void {
    if (this.#state !== "replicate") return;
    this.#enterState("probe");
    this.#next = this.#match + 1;
  }

  /** The snapshot transfer succeeded or failed. A probe then finds out what the peer has. */
  onSnapshotEnded(isInstalled: boolean): void {
    if (this.#state !== "snapshot") return;
    const known = isInstalled ? Math.max(this.#match, this.#snapshotIndex) : this.#match;
    this.#enterState("probe");
    this.#next = known + 1;
    // Wait for a heartbeat reply first, or a failed transfer would be retried in a tight loop.
    this.#isProbePaused = true;
  }

  #enterState(state: ProgressState): void {
    this.#state = state;
    this.#isProbePaused = false;
    this.#needsLossCheck = false;
    this.#sentCommit = 0;
    this.#snapshotIndex = 0;
    this.#inflights.clear();
  }
}
