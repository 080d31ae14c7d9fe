/**
 * The `by` of a record that chose a cluster's first primary. That is not a failover, so it does not delay the next one.
 */
export const BY_FIRST_CHOICE = "first choice";

/** The `by` of a record that automatic failover made. */
export const BY_AUTO_FAILOVER = "failover: auto";

/** The `by` of a record made when the live topology was taken over, after a restore or a manual change. */
export const BY_ADOPTION = "adopted";

/**
 * - `failover`: a replica replaced a primary that was lost.
 * - `switchover`: a planned change in which the old primary took part.
 * - `resumed`: the same node accepts writes again after it was fenced or restarted.
 * - `adopted`: the live topology was taken over.
 * - `initial`: the first primary of a cluster was chosen.
 */
export type FailoverKind = "failover" | "switchover" | "resumed" | "adopted" | "initial";

/** A change of the primary as it is reported to people and to triggers. */
export type FailoverReport = {
  readonly id: string;
  readonly cluster: string;
  readonly kind: FailoverKind;
  readonly outcome: "under way" | "done" | "undone";
  /** The previous primary, or null if it is unknown. */
  readonly from: string | null;
  readonly to: string;
  /** When the change ended, or when it began if it is under way. Unix milliseconds. */
  readonly atMs: number;
  /** How long writes were unavailable, or null if that is unknown. */
  readonly pauseMs: number | null;
  /** Empty if none was recorded. */
  readonly reason: string;
  readonly note: string;
  /** Bytes of the replication stream that the new primary never received, or null if that is unknown. */
  readonly lostBytes: number | null;
  /** Datasets that were saved before their servers were resynchronised. Oldest first. */
  readonly backups: readonly {
    readonly addr: string;
    readonly coordinator: string;
    readonly path: string;
    readonly keys: number;
    readonly bytes: number;
  }[];
};
