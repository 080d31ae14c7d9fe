import type { Grant } from "../../common/auth/roles.js";
import type { BalancerConfig, ReplicatedConfig } from "../../common/config/model.js";
import type { EventType } from "../../common/events/catalogue.js";
import type { Transition } from "../../common/model/decision.js";
import type { FailoverReport } from "../../common/model/failover.js";
import type {
  Acknowledgement,
  AffectedCluster,
  IncidentReport,
  IncidentPhase,
} from "../../common/model/incident.js";
import type {
  NodeAttributes,
  NodeKey,
  NodeRef,
  NodeRole,
  NodeSource,
  NodeState,
  Overlay,
  Rotation,
} from "../../common/model/node.js";
import type { PoolOrder } from "../../common/model/pool.js";
import type { CertificateExpiry, CertificateReport } from "../../common/model/node-certificate.js";
import type { RecipientResult } from "../../common/model/recipient.js";

/** Everything the tier has agreed on. The state machine alone changes it; others read. */
export type StateView = {
  /** Given by the first entry; empty before. */
  readonly clusterId: string;
  /** Position of the last applied entry. */
  readonly index: number;
  readonly term: number;
  /** The leader's stamp of that entry, Unix milliseconds; never runs backwards. */
  readonly atMs: number;
  readonly config: ConfigRecord;
  /** Those before it. Oldest first, bounded. */
  readonly formerConfigs: readonly FormerConfig[];
  readonly nodes: ReadonlyMap<NodeKey, NodeRecord>;
  readonly agents: ReadonlyMap<string, AgentRecord>;
  /** Clusters in panic: over `panicThreshold` of their nodes are bad. */
  readonly panics: ReadonlyMap<string, PanicRecord>;
  /** Oldest first, bounded. */
  readonly events: readonly EventRecord[];
  /** Index of the newest event that is no longer kept; 0: all are there. */
  readonly eventsLostTo: number;
  /** Oldest first, bounded. */
  readonly cuts: readonly CutRecord[];
  /** In the order of creation, bounded; pending and started ones are always kept. */
  readonly runs: ReadonlyMap<string, RunRecord>;
  /** Key: `balancer@target`. */
  readonly deliveries: ReadonlyMap<string, DeliveryRecord>;
  /** Of the balancers whose settings were changed, the newest. Key: balancer. */
  readonly rollouts: ReadonlyMap<string, RolloutRecord>;
  /** Changes of a cluster's primary: oldest first, bounded; those under way are always kept. Key: the record's id. */
  readonly failovers: ReadonlyMap<string, FailoverRecord>;
  /** Oldest first, bounded; those that are not over are always kept. Key: the record's id. */
  readonly incidents: ReadonlyMap<string, IncidentRecord>;
  /** What agents run for pools, and starts that failed lately. Key: the record's id. */
  readonly poolServers: ReadonlyMap<string, PoolServerRecord>;
  /** Coordinators of a tier, also those that were removed: their ids are never used again. */
  readonly members: ReadonlyMap<string, MemberRecord>;
  /** What join tokens are signed with; empty before the first one. */
  readonly joinSecret: string;
  /** Join tokens, until some time after they expired. Key: the token's id. */
  readonly joinTokens: ReadonlyMap<string, JoinTokenRecord>;
  /** Agents that have joined with a token, and what each is known by, newest first. Key: the agent's id. */
  readonly joinedAgents: ReadonlyMap<string, readonly AgentCertificate[]>;
  /** What lets people and tools in, until some time after it expired. Key: the token's id. */
  readonly accessTokens: ReadonlyMap<string, AccessTokenRecord>;
  /** Sessions of the page that were ended before their time. Key: the session's id. */
  readonly revokedSessions: ReadonlyMap<string, { readonly untilMs: number }>;
  /** What somebody has changed. Oldest first, bounded. */
  readonly audit: readonly AuditRecord[];
  /** What somebody was refused. Oldest first, bounded. */
  readonly refusals: readonly AuditRecord[];
  /** What was answered to requests with an id: oldest first, bounded by number and by time. */
  readonly requests: ReadonlyMap<string, RequestRecord>;
  /** What all members know, so that the log may hold it. Only rises. */
  readonly featureLevel: FeatureLevel;
  /** The newest one that has told; null: none has yet. */
  readonly leader: LeaderRecord | null;
  /** What was told to have begun, and not to be over. */
  readonly conditions: ReadonlyMap<string, ConditionRecord>;
};

/** What only coordinators can see, and a person should know. Unix milliseconds. */
export type ConditionRecord =
  | {
      /** A coordinator takes no part. */
      readonly kind: "missing";
      readonly coordinator: string;
      readonly sinceMs: number;
      /** What it says itself; empty: nothing. */
      readonly cause: string;
    }
  | {
      /** A certificate ends soon. */
      readonly kind: "ending";
      /** Whose it is, in words. */
      readonly certificate: string;
      /** That has it as its own; empty: an authority's, or an agent's. */
      readonly coordinator: string;
      readonly agent?: string;
      readonly endsAtMs: number;
    }
  | NodeCertificateCondition;

/** Certificates that health checks see on nodes expire soon. */
export type NodeCertificateCondition = CertificateExpiry & {
  readonly kind: "nodeCertificate";
  readonly coordinator: "";
};

/** A coordinator that leads, or led, as it told itself once it had done so for a while. */
export type LeaderRecord = {
  readonly id: string;
  readonly term: number;
  /** Unix milliseconds. */
  readonly sinceMs: number;
  /** Somebody has told of the time without a majority before it. */
  readonly isOutageTold: boolean;
};

/** What applying did, the same on every member. */
export type CommandResult =
  | { readonly isAccepted: true }
  | {
      readonly isAccepted: false;
      readonly code: "CONFLICT" | "NOT_FOUND" | "INVALID_ARGUMENT" | "NOT_ADMITTED" | "VERSION_UNSUPPORTED";
      readonly message: string;
    };

/** The first of the requests with one id. */
export type RequestRecord = {
  /** Of the entry that it made. */
  readonly index: number;
  /** Leader's stamp of that entry. */
  readonly atMs: number;
  /** Of its command. */
  readonly type: string;
  readonly result: CommandResult;
  /** What it made of the node that it was about, without attributes; absent where it was about none, or was refused. */
  readonly node?: NodeRecord;
};

export type FeatureLevel = {
  readonly level: number;
  /** Of the program that raised it; empty at level 0. */
  readonly version: string;
};

export type ConfigRecord = {
  /** Index of the entry that set it; 0: none yet. */
  readonly revision: number;
  readonly source: "file" | "api" | "none";
  /** Hash of the file text that was last taken from a file, to see whether the file changed since. */
  readonly fileHash: string;
  /** The text it came from. */
  readonly yaml: string;
  readonly value: ReplicatedConfig;
  /** Absent in older records. */
  readonly origin?: ConfigOrigin;
};

/** How a configuration came to be the tier's. */
export type ConfigOrigin = {
  readonly atMs: number;
  readonly by: string;
  /** Empty: nobody has said. */
  readonly reason: string;
  /** Clusters and balancers that it added, removed or changed, in words. */
  readonly what: string;
};

export type FormerConfig = Omit<ConfigRecord, "fileHash" | "value">;

export type NodeRecord = {
  readonly cluster: string;
  readonly addr: string;
  readonly attributes: NodeAttributes;
  readonly source: NodeSource;
  /** The agent that declared it, for source "agent". */
  readonly declaredBy: string | null;
  /** Index of the entry that added it. */
  readonly epoch: number;
  readonly state: NodeState;
  /**
   * The last state that was not `unknown` (`unknown` before the first verdict). A cut sets it; being added,
   * re-added or changed otherwise does not.
   */
  readonly heldState: NodeState;
  readonly cause: string;
  readonly isConclusive: boolean;
  /** Leader's stamp of the cut (or of the addition). */
  readonly sinceMs: number;
  /** 0 before the first cut. */
  readonly cutIndex: number;
  readonly overlay: Overlay | null;
  readonly rotation: Rotation;
  /** Null: its service knows none, or has not told. */
  readonly role: NodeRole | null;
  /** It has led its cluster, or replicated: no data are on it alone. Absent in older records, and where it has not. */
  readonly hasJoined?: true;
  /** As in `Transition`. */
  readonly standby: string;
  /** Where its name led when it was last seen well, an IP address; absent: it has no name, or that is not known. */
  readonly ip?: string;
  /** Of the agent beside it at the last cut; empty: not known. */
  readonly zone: string;
  readonly damping: { readonly penalty: number; readonly atMs: number };
};

export type AgentRecord = {
  readonly id: string;
  readonly bootId: string;
  readonly host: string;
  readonly zone: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly version: string;
  readonly state: "connected" | "lost";
  readonly sinceMs: number;
  readonly proxies: readonly string[];
  /** Names of what triggers may run there; absent in older records, and where there is nothing. */
  readonly commands?: readonly string[];
  /** Equal for programs to which a loopback address means the same; absent in older records. */
  readonly networkIdentity?: string;
  /** Redis servers that take writes only while this agent is told that they may. Left out: none. */
  readonly guards?: readonly NodeKey[];
  /** Left out: its host serves as ever. */
  readonly drain?: HostDrain;
};

/** A host is emptied before maintenance, until somebody gives it back. */
export type HostDrain = {
  readonly sinceMs: number;
  readonly by: string;
  readonly reason: string;
  /** Unix milliseconds; null: nobody has said. */
  readonly untilMs: number | null;
  /** Primaries that have yet to hand over, with what keeps them from it; empty: nothing that is known. */
  readonly waiting: Readonly<Record<NodeKey, string>>;
};

export type PanicRecord = { readonly sinceMs: number; readonly index: number };

export type CutRecord = {
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
  readonly transitions: readonly Transition[];
};

export type EventRecord = {
  readonly index: number;
  readonly term: number;
  /** Position among the events of one entry. */
  readonly ordinal: number;
  readonly type: EventType;
  readonly atMs: number;
  /** Empty where it concerns no cluster. */
  readonly cluster: string;
  readonly addr: string;
  readonly message: string;
  readonly data: Readonly<Record<string, unknown>>;
};

/** Where a run belongs. */
export type RunHost = { readonly kind: "coordinator" | "agent"; readonly id: string };

/** One execution of one trigger for one (or, throttled, several) events. */
export type RunRecord = {
  /** `index.ordinal`: the entry that made it and its place there. */
  readonly id: string;
  readonly cluster: string;
  readonly trigger: string;
  /** Absent: wherever the leader is. */
  readonly host?: RunHost;
  readonly event: TriggerEventData;
  readonly eventIndex: number;
  readonly createdAtMs: number;
  readonly outcome: "pending" | "started" | "succeeded" | "failed";
  /** Earliest start, Unix milliseconds of the leader: later than `createdAtMs` when throttled. */
  readonly notBeforeMs: number;
  readonly startedAtMs: number | null;
  readonly finishedAtMs: number | null;
  readonly attempts: number;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly outputTail: string;
  readonly error: string;
  /** The coordinator that began the newest attempt, and which of its lives it was; absent in older records. */
  readonly startedBy?: string;
  /** Its commands have ended this long after they began, milliseconds; absent in older records. */
  readonly limitMs?: number;
  /** The only one of the trigger's actions that it does, from 0; absent: all, one after the other. */
  readonly action?: number;
  /** Of the entry that began the newest attempt; only with a host. */
  readonly startIndex?: number;
  /** Mail recipients that the next attempt skips. Only while the run is open. */
  readonly recipients?: readonly RecipientResult[];
};

/** What a trigger's action is told: the seed's environment and JSON come from it. */
export type TriggerEventData = {
  readonly type: "nodes" | "active" | "state" | "primary" | "incident" | "failover" | "certificate";
  readonly cluster: string;
  readonly index: number;
  readonly atMs: number;
  /** Addresses that traffic may go to, sorted, at the moment of the event. */
  readonly activeAddrs: readonly string[];
  readonly allAddrs: readonly string[];
  /** For `state`: which node, from and to; for `primary`: which one leads. */
  readonly node:
    | (NodeRef & { readonly from: NodeState; readonly to: NodeState; readonly cause: string })
    | null;
  readonly incident?: IncidentReport;
  /** For `failover` and `primary`. Absent in older records. */
  readonly failover?: FailoverReport;
  readonly certificate?: CertificateReport;
};

/** The convergence ledger's committed line: failures and convergence, so that a new leader knows. */
export type DeliveryRecord = {
  readonly balancer: string;
  readonly target: string;
  readonly wantedGeneration: string;
  readonly appliedGeneration: string;
  readonly error: string;
  readonly atMs: number;
  /** It was ordered a while ago, and has not said what became of that. */
  readonly isLate?: true;
};

/** Changed settings of a balancer on their way to its proxies. */
export type RolloutRecord = {
  readonly balancer: string;
  /** Of the configuration that changed them. */
  readonly revision: number;
  /** What its proxies had before, and can go back to. */
  readonly before: BalancerConfig;
  /**
   * `canary`: one proxy has them. `everywhere`: all do, and are watched. `settled`: they have proven well. `returned`:
   * all proxies have those from before again.
   */
  readonly phase: "canary" | "everywhere" | "settled" | "returned";
  /** In phase `canary`: who goes first; empty: nobody was chosen yet. */
  readonly canary: string;
  /** In phase `returned`: why; empty: somebody asked for it. */
  readonly reason: string;
  /** In the other phases: proxies that went back alone, and why. */
  readonly returned: Readonly<Record<string, string>>;
  /** Of the newest step. */
  readonly atMs: number;
};

/** Another node of a cluster becomes its primary. */
export type FailoverRecord = {
  /** Index of the entry that began it. */
  readonly id: string;
  readonly cluster: string;
  /** The primary that takes part in a planned switchover. Null: the change happens without the old primary. */
  readonly from: string | null;
  /** The committed primary when the change began, even if it was down. Absent in older records and for a first primary. */
  readonly replaced?: string;
  /** Why the primary was changed, such as "10.0.0.1:6379 was unreachable for 1 s". Absent in older records. */
  readonly reason?: string;
  readonly to: string;
  /** Who asked. */
  readonly by: string;
  readonly beganAtMs: number;
  /** Null: under way. */
  readonly end: FailoverEnd | null;
  /** In order; absent in older records, and until they are told. */
  readonly steps?: readonly FailoverStep[];
  /** What the old primary had taken and the new one never got, in bytes of the replication stream; absent: not known. */
  readonly lostBytes?: number;
  /** Datasets that were saved before their servers were resynchronised from `to`. Oldest first, bounded. */
  readonly backups?: readonly DatasetBackup[];
  /** Only in the record of the current primary. Absent until the leader has observed that primary. */
  readonly replication?: ReplicationEvidence;
};

/** An RDB file with the dataset of a server that may have held writes the primary lacks. */
export type DatasetBackup = {
  readonly addr: string;
  /** The coordinator on whose disk `path` is. */
  readonly coordinator: string;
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
  /** The primary's key count. It is committed again when it has doubled or halved, and when the primary is lost. */
  readonly keys: number;
  /** Replicas of this primary process, by address. They hold no writes of their own. */
  readonly replicas: Readonly<Record<string, ReplicaEvidence>>;
  /** The last observation of a primary that does not respond. Absent while it responds, or if no leader saw it fail. */
  readonly lastSeen?: {
    readonly atMs: number;
    readonly offset: number;
    /** The offset about a second earlier. Every connected replica had time to reach it. */
    readonly settledOffset: number;
  };
};

export type ReplicationEpoch = {
  readonly id: string;
  /** The offset at which the next replication ID took over. Null for the newest one. */
  readonly endOffset: number | null;
};

export type ReplicaEvidence = {
  /** The `run_id` of the process that was last seen in sync. */
  readonly runId: string;
  /** When the replica was last in sync, Unix milliseconds. Null: it is in sync. */
  readonly behindSinceMs: number | null;
  /** Null: automatic failover may promote it. `syncing`: it may be overwritten, but has not caught up yet. */
  readonly exclusion: "syncing" | "lagging" | "disconnected" | "restarted" | null;
  /** While `syncing`: the replication ID of the dataset that the sync may overwrite. */
  readonly releasedId?: string;
};

/** What was found or done, in words. */
export type FailoverStep = { readonly atMs: number; readonly text: string };

export type FailoverEnd = {
  readonly atMs: number;
  /** Of the entry that ended it; absent in older records. */
  readonly index?: number;
  /** False: the primary is who it was. */
  readonly isDone: boolean;
  /** What a person should know; empty: nothing. */
  readonly note: string;
  /** How long nobody took writes, milliseconds; null: nobody knows. */
  readonly pauseMs: number | null;
  /** Which start of its server leads: after another one it may lack what its replicas have. Absent: not known. */
  readonly run?: string;
  /** The change was abandoned, and its target was certainly not promoted. */
  readonly isUntouched?: true;
};

/** What happened to clusters at about the same time, until all of them have been well for a while. */
export type IncidentRecord = {
  /** Index of the entry that began it. */
  readonly id: string;
  readonly openedAtMs: number;
  /** As each stood at its worst; the first is the one that it began with. */
  readonly clusters: readonly [AffectedCluster, ...AffectedCluster[]];
  /** Null: something is not well. */
  readonly wellSinceMs: number | null;
  /** Null: it is not over. */
  readonly closedAtMs: number | null;
  /** How grave it was, by cluster, when somebody was told last. */
  readonly told: Readonly<Record<string, number>>;
  /** By cluster, the failed nodes that the last message counted and named. Absent in older records. */
  readonly reported?: Readonly<Record<string, { readonly lost: number; readonly addrs: readonly string[] }>>;
  /** It is graver than was told; null: it is not. */
  readonly worse: { readonly sinceMs: number; readonly isNobodyLeft: boolean } | null;
  /** Which triggers were told, and why. Oldest first. */
  readonly news: readonly {
    readonly phase: IncidentPhase;
    readonly atMs: number;
    readonly triggers: readonly string[];
  }[];
  /** Null: nobody has said that they look after it. */
  readonly acknowledged: Acknowledgement | null;
  /** Its start was moved to the failure of other nodes, after the first ones had recovered. */
  readonly isRestarted?: true;
  /** Never added to an incident that is already reported, because that would change the labels of its alert. */
  readonly firstReportedMs?: number;
};

/** A server that an agent runs so that a cluster has enough nodes. */
export type PoolServerRecord = Omit<PoolOrder, "isReplaced"> & {
  readonly agentId: string;
  readonly phase: "starting" | "serving" | "missing" | "stopping" | "failed";
  /** Empty until it answers. */
  readonly addr: string;
  /** Why it failed, or is given up; empty: it is well, or simply too many. */
  readonly error: string;
  /** Of the phase. */
  readonly sinceMs: number;
};

/** A coordinator of a tier, as it told of itself. Who votes in the log stands there, not here. */
export type MemberRecord = {
  readonly id: string;
  /** Where the other coordinators reach it, host:port. */
  readonly raftAddress: string;
  /** Where agents and duckctl reach it; empty until it has told. */
  readonly agentAddress: string;
  /** Empty: none, or not told yet. */
  readonly httpAddress: string;
  /** Where clients of Redis Sentinel are answered; left out: nowhere. */
  readonly sentinelAddress?: string;
  readonly version: string;
  /** Equal for coordinators to which a loopback address means the same. */
  readonly networkIdentity: string;
  /** Made once for each data directory: a coordinator that comes back with another one has forgotten its votes. */
  readonly diskId: string;
  /** The highest feature level that its program knows; absent, thus 0, in older records. */
  readonly featureLevel?: number;
  readonly sinceMs: number;
  /** Null while it is a member. */
  readonly removedAtMs: number | null;
};

/** An access token, without what makes it one: its hash lets nobody in. */
export type AccessTokenRecord = Grant & {
  readonly id: string;
  /** What it is for, or whose it is. */
  readonly name: string;
  /** SHA-256, hexadecimal. */
  readonly hash: string;
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  readonly revokedAtMs: number | null;
};

/** One line of the audit trail. */
export type AuditRecord = {
  readonly index: number;
  readonly atMs: number;
  /** Who, and from where. */
  readonly by: string;
  readonly what: string;
  /** The reason that was given, or why it was refused. */
  readonly why: string;
  readonly isRefused: boolean;
  /** How often, within a minute. */
  readonly count: number;
};

/** A certificate that an agent has made itself. */
export type AgentCertificate = {
  /** SHA-256 over all of it, hexadecimal. */
  readonly fingerprint: string;
  /** Unix milliseconds. */
  readonly endsAtMs: number;
};

/** A join token, without what makes it one: who reads the state cannot join with it. */
export type JoinTokenRecord = {
  readonly id: string;
  /** The coordinator that may join with it; empty: agents may. */
  readonly coordinatorId: string;
  /** Those that may: what they are called, how many, and how many have. */
  readonly agents?: { readonly names: string; readonly uses: number; readonly used: number };
  /** Who made it. */
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  /** What ended it before its time; null: nothing. */
  readonly end: { readonly kind: "used" | "revoked"; readonly atMs: number; readonly by: string } | null;
};
