/** The `by` (initiator) of a failover record for a cluster's first primary. It does not delay the next failover. */
export const BY_INITIAL_PRIMARY = "first choice";

/** The `by` of a record that automatic failover created. */
export const BY_AUTO_FAILOVER = "failover: auto";

/** The `by` of the switchover in a rolling restart. */
export const BY_ROLLING_RESTART = "rolling restart";

/** The `by` of a record that accepts the running primary as it is, after a restore or a manual change. */
export const BY_ADOPTION = "adopted";

/** The `by` of a change that another tool has made under `failover: observe`. */
export const BY_OBSERVATION = "observed";

/** Whether no person has asked for a change. */
export function isAutomatic(by: string): boolean {
  return [BY_AUTO_FAILOVER, BY_ADOPTION, BY_INITIAL_PRIMARY, BY_OBSERVATION].includes(by);
}

/**
 * - `failover`: a replica replaced a primary that was lost.
 * - `switchover`: a planned change in which the old primary took part.
 * - `resumed`: the same node accepts writes again after it was fenced or restarted.
 * - `adopted`: the live topology was taken over.
 * - `initial`: the first primary of a cluster was chosen.
 */
export type FailoverKind = "failover" | "switchover" | "resumed" | "adopted" | "initial";

/** Whether a new primary has the writes that `WAIT` confirmed. Only with `failover_policy.wait_replicas`. */
export type ConfirmedWrites = {
  readonly waitReplicas: number;
  /**
   * `complete`: the new primary has every confirmed write. `surviving`: it has those that any server still had, but
   * restarts may have lost some. `none`: the promotion was forced, or happened without the coordinators.
   */
  readonly proof: "complete" | "surviving" | "none";
  /** A sentence for operators. */
  readonly detail: string;
};

/** A change of the primary as it is reported to people and to triggers. */
export type FailoverReport = {
  readonly id: string;
  readonly cluster: string;
  readonly kind: FailoverKind;
  /** Another tool has made the change. */
  readonly isObserved?: true;
  /** "under way" means in progress, and "undone" means aborted. */
  readonly outcome: "under way" | "done" | "undone";
  /** The previous primary, or null if it is unknown. */
  readonly from: string | null;
  readonly to: string;
  /** When the change ended, or when it began if it is under way. Unix milliseconds. */
  readonly atMs: number;
  /** How long writes were unavailable, or null if that is unknown. */
  readonly pauseMs: number | null;
  /** Why the primary changed. Empty if no reason was recorded. */
  readonly reason: string;
  readonly note: string;
  /** Bytes of the replication stream that the new primary never received, or null if that is unknown. */
  readonly lostBytes: number | null;
  /** Only for a completed change in a cluster with `wait_replicas`. */
  readonly confirmedWrites?: ConfirmedWrites;
  /** Datasets that were saved before their servers were resynchronised. Oldest first. */
  readonly backups: readonly {
    readonly addr: string;
    /** Empty if the file is on the host of `agent`. */
    readonly coordinator: string;
    readonly agent?: string;
    readonly path: string;
    readonly keys: number;
    readonly bytes: number;
  }[];
};
