import type { Random } from "../../../common/async/random.js";
import type { RaftEntry, HardState } from "./entry.js";
import type { SnapshotMeta } from "./message.js";

/** Settings of the Raft core. Time is counted in ticks, whose length the runner sets (50 ms by default). */
export type RaftConfig = {
  readonly id: string;
  /** Randomizes election timeouts. Each member needs a different sequence. */
  readonly random: Random;
  /** Ticks between a leader's heartbeats. */
  readonly heartbeatTicks: number;
  /** Replaces `heartbeatTicks` while every peer has all entries and has replied to the last heartbeat. */
  readonly idleHeartbeatTicks?: number | undefined;
  /**
   * Minimum election timeout. The actual one is up to twice as long. A leader steps down after this long
   * without a quorum, or if a disk write takes this long. Keep it at several times `heartbeatTicks`, and far above the
   * round-trip time and the usual fsync latency.
   */
  readonly electionTicks: number;
  /** Limit on the total size of the entries in one append message. */
  readonly maxAppendBytes: number;
  /** Limits on unacknowledged appends per peer. Raise both for links with a high bandwidth-delay product. */
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /** Proposals are refused once uncommitted entries reach this size. Bounds memory while there is no quorum. */
  readonly maxUncommittedBytes: number;
  /** Limit on the total size of the committed entries that one `ready()` returns. */
  readonly maxCommittedBytes: number;
  /** How many entries a learner may lag when it is promoted. Its lag delays the next commits. */
  readonly maxPromotionLag: number;
};

export const RAFT_DEFAULTS: Omit<RaftConfig, "id" | "random"> = {
  heartbeatTicks: 2,
  electionTicks: 20,
  maxAppendBytes: 1024 * 1024,
  maxInflightMessages: 64,
  maxInflightBytes: 16 * 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  maxCommittedBytes: 4 * 1024 * 1024,
  maxPromotionLag: 100,
};

/** The state loaded from storage at startup. */
export type RestoredState = {
  readonly hardState: HardState;
  /**
   * The position before the first entry: the latest snapshot, or index 0 with the initial membership (empty for a
   * member that is waiting to be added).
   */
  readonly base: SnapshotMeta;
  readonly entries: readonly RaftEntry[];
};
