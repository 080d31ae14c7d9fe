/** The stored records of failovers, fences and replication evidence. The rules in ../model.ts apply. */
import type { ConfirmedWrites } from "../../../common/model/redis/failover.js";
import type { FenceCause } from "../../../common/model/redis/fence.js";
import type { CommittedTerms } from "../../../common/model/redis/lease.js";
import type { Roster } from "../../../common/model/redis/roster.js";

/** A change of a cluster's primary, such as a failover or a switchover. */
export type FailoverRecord = {
  /** The index of the entry that began it. */
  readonly id: string;
  readonly cluster: string;
  /** The primary that takes part in a switchover. Null if the change happens without the old primary. */
  readonly from: string | null;
  /** The committed primary when the change began, even if it was down. Absent in older records and for a first primary. */
  readonly replaced?: string;
  /** Why the primary was changed, such as "10.0.0.1:6379 was unreachable for 1 s". Absent in older records. */
  readonly reason?: string;
  readonly to: string;
  readonly by: string;
  readonly beganAtMs: number;
  readonly end: FailoverEnd | null;
  /** The old primary was unable to save, which the same workload may do to the new one. Older leaders also set it for a busy or hung one. */
  readonly isForStall?: true;
  /** `to` was chosen only because it had the newest data, and hands over as soon as another server has them too. */
  readonly isInterim?: true;
  /** `to` has `replica-priority 0`, so it is an interim primary whether or not it is in service. */
  readonly hasPriorityZero?: true;
  /** `to` was out of service, and gets the writes nevertheless, because no other server can take them. */
  readonly ignoresOverride?: true;
  /** The timeline for operators. Absent in older records, and until the leader records it. */
  readonly steps?: readonly FailoverStep[];
  /** Bytes of the old primary's replication stream that never reached the new one. Absent if unknown. */
  readonly lostBytes?: number;
  /** Whether `to` had the writes that clients confirmed with `WAIT`. Present in a completed change with `wait_replicas`. */
  readonly confirmedWrites?: ConfirmedWrites;
  /** Datasets that were saved before their servers were resynchronised from `to`. Oldest first, bounded. */
  readonly backups?: readonly DatasetBackup[];
  /** The evidence for the next failover. Absent until the leader has observed this record's primary. */
  readonly replication?: ReplicationEvidence;
  /** The fences that began while `to` was the primary. Oldest first, bounded. */
  readonly fences?: readonly FenceRecord[];
  /** The addresses of the nodes that were removed while `to` was the primary. Oldest first, bounded. */
  readonly formerNodes?: readonly string[];
  /** Another tool has managed the roles since, so `to` is no longer the committed primary. */
  readonly isExpired?: true;
};

/** An observation or action during a failover, as text for operators. */
export type FailoverStep = { readonly atMs: number; readonly text: string };

export type FailoverEnd = {
  readonly atMs: number;
  /** The index of the entry that ended it. Absent in older records. */
  readonly index?: number;
  /** True if the change completed, false if it was aborted. */
  readonly isDone: boolean;
  /** A remark for operators. May be empty. */
  readonly note: string;
  /** How long writes were unavailable. Null if unknown. */
  readonly pauseMs: number | null;
  /** The `run_id` of the promoted process, if known. After a restart it may lack data that its replicas have. */
  readonly run?: string;
  /** The change was aborted, and its target was certainly not promoted. */
  readonly isUntouched?: true;
};

/** What automatic failover would have done in a cluster with `failover: observe`. */
export type Prediction = {
  /** The index of the entry that recorded it. */
  readonly id: string;
  readonly cluster: string;
  /** `wait`: it would have left a failed primary to the operator. */
  readonly action: "failover" | "fence" | "wait";
  /** The server that it would have replaced, fenced or waited for. */
  readonly addr: string;
  /** The replica that it would have promoted. Empty for other actions. */
  readonly to: string;
  readonly reason: string;
  readonly atMs: number;
  /** Identifies a fence, which is reported repeatedly. */
  readonly fenceId?: string;
  readonly end: (PredictionResult & { readonly atMs: number }) | null;
};

/** The leader's prediction. `result` is set if it is known immediately. */
export type NewPrediction = Omit<Prediction, "id" | "atMs" | "end"> & {
  readonly result?: "restarted" | "second";
};

/** What really happened to the server. `second`: it accepted writes beside the primary. */
export type PredictionResult =
  | { readonly result: "recovered" | "restarted" | "second" | "unknown" }
  | { readonly result: "replaced"; readonly primary?: string };

export type FenceRecord = {
  /** Chosen by the agent that reported it. */
  readonly id: string;
  readonly addr: string;
  readonly reason: FenceCause;
  readonly sinceMs: number;
  /** False if the server had been replaced already, so that the fence caused no downtime. */
  readonly isPrimary: boolean;
  /** When the cluster accepted writes again. Only with `isPrimary`. */
  readonly untilMs?: number;
  /** Receivers were notified while the fence lasted. */
  readonly isNotified?: true;
};

/** An RDB file with the dataset of a server that may have held writes the primary lacks. */
export type DatasetBackup = {
  readonly addr: string;
  /** The coordinator on whose disk `path` is. Empty if it is on the host of `agent`. */
  readonly coordinator: string;
  readonly agent?: string;
  /** The server may be resynchronised while it holds this dataset. Absent in older records. */
  readonly datasetId?: string;
  readonly path: string;
  readonly keys: number;
  readonly bytes: number;
  readonly atMs: number;
};

/** What the leader knew about replication when it last saw the primary. Committed only when it changes materially. */
export type ReplicationEvidence = {
  /** The `run_id` of the primary process that it describes. */
  readonly runId: string;
  /** The Raft term in which a leader confirmed the primary. */
  readonly term: number;
  /** Replication IDs of the primary's dataset, newest first. */
  readonly history: readonly ReplicationEpoch[];
  /** Absent below feature level 19: leases have the shortest duration, and the primary's agent watches all other nodes. */
  readonly terms?: CommittedTerms;
  /** The primary's key count. It is committed again when it has doubled or halved, and when the primary is lost. */
  readonly keys: number;
  /** Replicas of this primary process, by address. They hold no writes of their own. */
  readonly replicas: Readonly<Record<string, ReplicaEvidence>>;
  /** The servers that have been out of sync for longer than `max_disconnect`, and have missed writes. Absent if there are none. */
  readonly outdated?: readonly string[];
  /** A server below this offset lacks writes that are older than `max_lag`. It is committed rarely, and may be absent. */
  readonly overdueOffset?: number;
  /** The primary accepts writes only while `count` nodes have acknowledged within `maxLagMs` (`min-replicas-to-write`). */
  readonly minReplicas?: { readonly count: number; readonly maxLagMs: number };
  /** Present while `min-replicas-to-write` makes the primary reject all writes. The figures are from the start of that. */
  readonly rejection?: {
    readonly sinceMs: number;
    readonly offset: number;
    /** The offset at most `max_lag` earlier. */
    readonly requiredOffset: number;
  };
  /** By address. Absent if there are none. */
  readonly repairs?: Readonly<Record<string, Repair>>;
  /** Present with `wait_replicas`. */
  readonly roster?: Roster;
  /** The last observation of a primary that does not respond. Absent while it responds, or if no leader saw it fail. */
  readonly lastSeen?: {
    readonly atMs: number;
    readonly offset: number;
    /** The offset about a second earlier. Every connected replica had time to reach it. */
    readonly settledOffset: number;
    /** The offset `max_lag` earlier. Absent in older records, and if the leader had not watched for so long. */
    readonly requiredOffset?: number;
    /** Without `requiredOffset`: the offset in the leader's oldest sample. The writes before it may be of any age. */
    readonly firstOffset?: number;
    /** The smallest size of a durable AOF during the last `max_lag`. */
    readonly aofBytes?: number;
  };
  /**
   * True: the primary closed the leader's connection and its replication links together. `fenced`: it has restarted behind a fence.
   * A leader removes this when the server responds without a fence, before it promotes that server again, and at `failover: off`.
   */
  readonly isClosed?: true | "fenced";
  /** When the leader found that the primary kept responding while its agent was silent. */
  readonly agentAbsentAtMs?: number;
};

export type ReplicationEpoch = {
  readonly id: string;
  /** The offset at which the next replication ID took over. Null for the newest one. */
  readonly endOffset: number | null;
};

/** A full sync has replaced the dataset on which these replicated writes had failed. Redis keeps counting them. */
export type Repair = { readonly runId: string; readonly failedWrites: number };

export type ReplicaEvidence = {
  /** The `run_id` of the process that was last seen in sync. */
  readonly runId: string;
  /** When the replica was last in sync. Null if it is in sync now. */
  readonly behindSinceMs: number | null;
  /** Why automatic failover must not promote it, or null. `syncing`: its first sync is allowed but not complete. */
  readonly exclusion: "syncing" | "lagging" | "disconnected" | "restarted" | null;
  /** While `lagging`: the leader has seen it lag with its link up, so progress is no sign that it has caught up. */
  readonly isSlow?: true;
  /** While `syncing`: the replication ID of the dataset that the sync may overwrite. */
  readonly releasedId?: string;
};
