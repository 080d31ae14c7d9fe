/**
 * The types of the replicated state. All field names and string tags are stored in logs and snapshots, so they must not
 * be renamed. Points in time are Unix milliseconds, and `index` is a log index.
 */
import type { Grant } from "../../common/auth/roles.js";
import type { BalancerConfig, ReplicatedConfig } from "../../common/config/model.js";
import type { EventType } from "../../common/events/catalogue.js";
import type { Transition } from "../../common/model/decision.js";
import type { FailoverReport } from "../../common/model/failover.js";
import type { CommittedTerms } from "../../common/model/lease.js";
import type { FenceCause, FenceReport } from "../../common/model/fence.js";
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
  NodeSymptom,
  Overlay,
  Rotation,
} from "../../common/model/node.js";
import type { PoolOrder } from "../../common/model/pool.js";
import type { LostAgentsReport } from "../../common/model/lost-agents.js";
import type { CertificateExpiry, CertificateReport } from "../../common/model/node-certificate.js";
import type { RecipientResult } from "../../common/model/recipient.js";

/** The replicated state, read-only. Only the state machine changes it. */
export type StateView = {
  /** The ID of the installation, not of a cluster of nodes. Empty until the `initialise` command. */
  readonly clusterId: string;
  /** Position of the last applied entry. */
  readonly index: number;
  readonly term: number;
  /** The leader's timestamp on that entry. It never runs backwards. */
  readonly atMs: number;
  readonly config: ConfigRecord;
  /** The configurations that were replaced. Oldest first, bounded. */
  readonly formerConfigs: readonly FormerConfig[];
  readonly nodes: ReadonlyMap<NodeKey, NodeRecord>;
  readonly agents: ReadonlyMap<string, AgentRecord>;
  /** The clusters in panic mode: more than `panicThreshold` of their nodes are down. */
  readonly panics: ReadonlyMap<string, PanicRecord>;
  /** Oldest first, bounded. */
  readonly events: readonly EventRecord[];
  /** The index of the newest event that was evicted, or 0 if none was. */
  readonly eventsLostTo: number;
  /** The committed decisions. Oldest first, bounded. */
  readonly cuts: readonly DecisionRecord[];
  /** Trigger executions by ID. Oldest first, bounded; pending and started ones are always kept. */
  readonly runs: ReadonlyMap<string, RunRecord>;
  /** The delivery status of each proxy. Key: `balancer@target`. */
  readonly deliveries: ReadonlyMap<string, DeliveryRecord>;
  /** The newest rollout of each load balancer whose settings changed. Key: the load balancer's name. */
  readonly rollouts: ReadonlyMap<string, RolloutRecord>;
  /** Changes of primaries, by ID. Oldest first, bounded. Those in progress are always kept. */
  readonly failovers: ReadonlyMap<string, FailoverRecord>;
  /** Oldest first, bounded. */
  readonly predictions: readonly Prediction[];
  /** By ID. Oldest first, bounded. Open incidents are always kept. */
  readonly incidents: ReadonlyMap<string, IncidentRecord>;
  /** Rolling restarts, by ID. Oldest first, bounded. Unfinished ones are always kept. */
  readonly restarts: ReadonlyMap<string, RestartRecord>;
  /** The servers that agents run for pools, and recently failed ones, by ID. */
  readonly poolServers: ReadonlyMap<string, PoolServerRecord>;
  /** The coordinators, including removed ones, whose IDs must never be reused. */
  readonly members: ReadonlyMap<string, MemberRecord>;
  /** The key that signs join tokens. Empty until the first token is created. */
  readonly joinSecret: string;
  /** By ID. A token is kept for some time after it expires. */
  readonly joinTokens: ReadonlyMap<string, JoinTokenRecord>;
  /** The certificates of the agents that joined with a token, newest first. Key: the agent's ID. */
  readonly joinedAgents: ReadonlyMap<string, readonly AgentCertificate[]>;
  /** By ID. A token is kept for some time after it expires. */
  readonly accessTokens: ReadonlyMap<string, AccessTokenRecord>;
  /** Web UI sessions that were revoked before they expired, by ID. */
  readonly revokedSessions: ReadonlyMap<string, { readonly untilMs: number }>;
  /** The audit log of accepted changes. Oldest first, bounded. */
  readonly audit: readonly AuditRecord[];
  /** The audit log of rejected requests. Oldest first, bounded. */
  readonly refusals: readonly AuditRecord[];
  /** Results by request ID, for deduplication. Oldest first, bounded by count and age. */
  readonly requests: ReadonlyMap<string, RequestRecord>;
  /** The level that all coordinators support, which determines what the log may hold. It never falls. */
  readonly featureLevel: FeatureLevel;
  /** The last leader that announced itself. Null if none has. */
  readonly leader: LeaderRecord | null;
  /** Conditions that were reported and are not resolved yet. Key: `conditionKey()`. */
  readonly conditions: ReadonlyMap<string, ConditionRecord>;
  /** The status history of each node and cluster. There is no record before the first status with data. */
  readonly nodeAvailability: ReadonlyMap<NodeKey, AvailabilityRecord>;
  readonly clusterAvailability: ReadonlyMap<string, AvailabilityRecord>;
  /** Oldest first, without overlaps, bounded. */
  readonly dataGaps: readonly DataGap[];
};

/** availability/history.ts encodes and decodes the numbers. */
export type AvailabilityRecord = {
  /** The time per status in the periods before the first change, oldest first. */
  readonly totals: readonly number[];
  /** The status changes, oldest first. */
  readonly changes: readonly number[];
  /** The downtime so far of the outage that was open before the first change. Null if none was. */
  readonly outageMs: number | null;
};

/** A time during which no coordinator could commit state changes. The leader of `term` recorded it. */
export type DataGap = { readonly fromMs: number; readonly untilMs: number; readonly term: number };

/** An ongoing problem that coordinators detect and an operator should know about. */
export type ConditionRecord =
  | {
      /** A coordinator is unavailable. */
      readonly kind: "missing";
      readonly coordinator: string;
      readonly sinceMs: number;
      /** The reason that the coordinator itself reports. Empty if there is none. */
      readonly cause: string;
    }
  | {
      /** A certificate expires soon. */
      readonly kind: "ending";
      /** The certificate's owner, as text for messages. */
      readonly certificate: string;
      /** The coordinator that owns it. Empty for the certificate of a CA or an agent. */
      readonly coordinator: string;
      readonly agent?: string;
      readonly endsAtMs: number;
      /** Why the coordinator's automatic renewal fails. */
      readonly renewalProblem?: string;
    }
  | NodeCertificateCondition
  | LostAgentsCondition
  | KubernetesCondition;

/** The leader cannot read or update a Kubernetes object. */
export type KubernetesCondition = {
  readonly kind: "kubernetes";
  readonly coordinator: "";
  /** The kind and name, such as "Service cache-primary". */
  readonly object: string;
  /** Empty for the coordinators' StatefulSet. */
  readonly cluster: string;
  /** `error`: a primary Service is not known to route to the primary. */
  readonly severity: "error" | "warning";
  readonly message: string;
  readonly consequence: string;
  readonly hint: string;
  readonly sinceMs: number;
  /** The node that a primary Service selected when it was last read. Empty for none, and absent if unknown. */
  readonly selected?: string;
};

/** Agents whose loss was reported together, and that have not returned. */
export type LostAgentsCondition = {
  readonly kind: "lostAgents";
  readonly coordinator: "";
  /** Unix milliseconds. It identifies the condition. */
  readonly reportedMs: number;
  readonly agents: readonly string[];
};

/** Certificates that health checks see on nodes expire soon. */
export type NodeCertificateCondition = CertificateExpiry & {
  readonly kind: "nodeCertificate";
  readonly coordinator: "";
};

/** A current or former leader. A leader records itself only after it has held leadership for a while. */
export type LeaderRecord = {
  readonly id: string;
  readonly term: number;
  readonly sinceMs: number;
  /** The loss of quorum before this leader's election has been reported. */
  readonly isOutageTold: boolean;
};

export type CommandResult =
  | { readonly isAccepted: true }
  | {
      readonly isAccepted: false;
      readonly code: "CONFLICT" | "NOT_FOUND" | "INVALID_ARGUMENT" | "NOT_ADMITTED" | "VERSION_UNSUPPORTED";
      readonly message: string;
    };

/** The outcome of the first command with a given request ID. */
export type RequestRecord = {
  /** The index and timestamp of the request's log entry. */
  readonly index: number;
  readonly atMs: number;
  readonly type: string;
  readonly result: CommandResult;
  /** The resulting node, without attributes. Only for an accepted `addNode` or `setOverlay`. */
  readonly node?: NodeRecord;
};

export type FeatureLevel = {
  readonly level: number;
  /** The version of the coordinator that raised the level. Empty at level 0. */
  readonly version: string;
};

export type ConfigRecord = {
  /** The index of the entry that applied it, or 0 if there is no configuration yet. */
  readonly revision: number;
  readonly source: "file" | "api" | "none";
  /** The hash of the last configuration applied from a file, to detect whether the file has changed. */
  readonly fileHash: string;
  readonly yaml: string;
  readonly value: ReplicatedConfig;
  /** The values of secret variables that `value` contains. Absent if there are none, and in older records. */
  readonly secretValues?: readonly string[];
  /** Who applied the configuration, when and why. Absent in older records. */
  readonly origin?: ConfigOrigin;
  /** Absent unless the last applied file was in a Kubernetes volume. */
  readonly projectedFile?: ProjectedFileRecord;
};

/** The last applied version of a file that Kubernetes delivers to all coordinators. Times are Unix milliseconds. */
export type ProjectedFileRecord = {
  /** The file's own text, without changes made through the API. */
  readonly yaml: string;
  /** When the kubelet wrote it to the volume of the coordinator that applied it. */
  readonly writtenAtMs: number;
  readonly appliedAtMs: number;
  /** The latest versions, oldest first and including this one. A rollback repeats a hash under a higher ID. */
  readonly versions: readonly { readonly id: number; readonly hash: string }[];
};

export type ConfigOrigin = {
  readonly atMs: number;
  readonly by: string;
  /** The reason that the author gave. Empty if none. */
  readonly reason: string;
  /** A summary of the clusters and load balancers that it added, removed or changed. */
  readonly what: string;
};

export type FormerConfig = Omit<ConfigRecord, "fileHash" | "value" | "projectedFile">;

export type NodeRecord = {
  readonly cluster: string;
  readonly addr: string;
  readonly attributes: NodeAttributes;
  /** Absent if there are none. Read them with `ownTags`. */
  readonly tags?: readonly string[];
  /** The values of its agent's secret variables that the attributes contain. Absent if there are none. */
  readonly secretValues?: readonly string[];
  readonly source: NodeSource;
  /** The agent that declared the node, if `source` is "agent". */
  readonly declaredBy: string | null;
  /** That agent reports that the node's container is stopped, so another program may have its address. */
  readonly isStopped?: true;
  /** The index of the entry that added the node. It distinguishes a re-added node from its predecessor. */
  readonly epoch: number;
  readonly state: NodeState;
  /** The last state other than `unknown`, or `unknown` before the first decision. */
  readonly heldState: NodeState;
  readonly cause: string;
  readonly isConclusive: boolean;
  /** When the node entered its state, or was added. */
  readonly sinceMs: number;
  /** The index of the last decision about the node, or 0 before the first. */
  readonly cutIndex: number;
  /** The operator's override, such as a drain. */
  readonly overlay: Overlay | null;
  readonly rotation: Rotation;
  /** The replication role. Null if the service has no roles, or has not reported one. */
  readonly role: NodeRole | null;
  /** The node has been the committed primary or a replica, so it holds no unrelated data. Absent in older records. */
  readonly hasJoined?: true;
  /** Why the node gets no traffic although it is healthy, such as its Redis role. Empty if it is not on standby. */
  readonly standby: string;
  /** The IP address that its host name resolved to when it last responded. Absent if unknown or not a host name. */
  readonly ip?: string;
  /** With `failover: auto`, the Redis process that its agent last reported. If absent, its address identifies it. */
  readonly runId?: string;
  readonly symptom?: NodeSymptom;
  /** The zone of the node's local agent at the last decision. Empty if unknown. */
  readonly zone: string;
  readonly damping: { readonly penalty: number; readonly atMs: number };
};

/** How an agent describes itself when it connects. */
export type AgentDescription = {
  readonly id: string;
  readonly bootId: string;
  readonly host: string;
  readonly zone: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly version: string;
};

export type AgentRecord = AgentDescription & {
  readonly state: "connected" | "lost";
  readonly sinceMs: number;
  readonly proxies: readonly string[];
  /** The names of the commands that triggers may run on the agent. Absent in older records, or if it has none. */
  readonly commands?: readonly string[];
  /** Equal for processes that share a loopback interface. Absent in older records. */
  readonly networkIdentity?: string;
  /** The Redis servers that this agent fences unless it holds their lease. Absent if there are none. */
  readonly guards?: readonly NodeKey[];
  /** What `guards` held when the agent exited. */
  readonly formerGuards?: readonly NodeKey[];
  readonly drain?: HostDrain;
};

export type HostDrain = {
  readonly sinceMs: number;
  readonly by: string;
  readonly reason: string;
  /** When the drain expires. Null if it lasts until an operator ends it. */
  readonly untilMs: number | null;
  /** How long to wait for requests that no proxy counts. Absent for the default. */
  readonly drainTimeoutMs?: number;
  /** Primaries that still need a switchover, each with what prevents it (empty if no obstacle is known). */
  readonly waiting: Readonly<Record<NodeKey, string>>;
};

export type PanicRecord = { readonly sinceMs: number; readonly index: number };

/** A committed decision. Stored names use "cut" for a decision. */
export type DecisionRecord = {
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
  /** Empty if the event concerns no cluster. */
  readonly cluster: string;
  readonly addr: string;
  readonly message: string;
  readonly data: Readonly<Record<string, unknown>>;
};

export type RunHost = { readonly kind: "coordinator" | "agent"; readonly id: string };

/** One execution of a trigger, for one event or for several merged ones. */
export type RunRecord = {
  /** `index.ordinal`: the entry that created the run, and its position among that entry's runs. */
  readonly id: string;
  readonly cluster: string;
  readonly trigger: string;
  /** The coordinator or agent that executes the run. Absent if the leader does. */
  readonly host?: RunHost;
  readonly event: TriggerEventData;
  readonly eventIndex: number;
  readonly createdAtMs: number;
  readonly outcome: "pending" | "started" | "succeeded" | "failed";
  /** The earliest start, by the leader's clock. Throttling and retries move it past `createdAtMs`. */
  readonly notBeforeMs: number;
  readonly startedAtMs: number | null;
  readonly finishedAtMs: number | null;
  readonly attempts: number;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly outputTail: string;
  readonly error: string;
  /** The coordinator that started the latest attempt, with its boot ID. Absent in older records. */
  readonly startedBy?: string;
  /** The maximum duration of an attempt's commands. Absent in older records. */
  readonly limitMs?: number;
  /** The zero-based position of the only action to execute. If absent, all actions run in order. */
  readonly action?: number;
  /** The index of the entry that started the latest attempt. Only for runs with a `host`. */
  readonly startIndex?: number;
  /** Mail recipients that the next attempt skips. Only while the run is pending or started. */
  readonly recipients?: readonly RecipientResult[];
};

/** The event that a trigger's actions receive, as environment variables and as JSON. */
export type TriggerEventData = {
  readonly type:
    | "nodes"
    | "active"
    | "state"
    | "primary"
    | "incident"
    | "failover"
    | "certificate"
    | "fence"
    | "agents";
  readonly cluster: string;
  readonly index: number;
  readonly atMs: number;
  /** The addresses in rotation at the time of the event, sorted. */
  readonly activeAddrs: readonly string[];
  readonly allAddrs: readonly string[];
  /** For `state`, the node and its transition. For `primary`, the new primary. */
  readonly node:
    | (NodeRef & { readonly from: NodeState; readonly to: NodeState; readonly cause: string })
    | null;
  readonly incident?: IncidentReport;
  /** For `failover` and `primary`. Absent in older records. */
  readonly failover?: FailoverReport;
  readonly certificate?: CertificateReport;
  readonly fence?: FenceReport;
  readonly agents?: LostAgentsReport;
};

/** The committed delivery status of one proxy (`target`), so that a new leader knows it. */
export type DeliveryRecord = {
  readonly balancer: string;
  readonly target: string;
  readonly wantedGeneration: string;
  readonly appliedGeneration: string;
  readonly error: string;
  readonly atMs: number;
  /** The proxy has not confirmed the wanted generation in time. */
  readonly isLate?: true;
};

/** The rollout of a load balancer's changed settings to its proxies. */
export type RolloutRecord = {
  readonly balancer: string;
  /** The revision of the configuration that changed the settings. */
  readonly revision: number;
  /** The previous settings, for a rollback. */
  readonly before: BalancerConfig;
  /**
   * `canary`: one proxy has the new settings. `everywhere`: all have them and are monitored. `settled`: the settings
   * are final. `returned`: all proxies were rolled back.
   */
  readonly phase: "canary" | "everywhere" | "settled" | "returned";
  /** In phase `canary`, the proxy that goes first. Empty until one is chosen. */
  readonly canary: string;
  /** In phase `returned`, the reason for the rollback. Empty if an operator requested it. */
  readonly reason: string;
  /** In the other phases, the proxies that were rolled back individually, each with its reason. */
  readonly returned: Readonly<Record<string, string>>;
  readonly atMs: number;
};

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
  /** The old primary was busy, hung or unable to save, which the same workload may do to the new one. */
  readonly isForStall?: true;
  /** The timeline for operators. Absent in older records, and until the leader records it. */
  readonly steps?: readonly FailoverStep[];
  /** Bytes of the old primary's replication stream that never reached the new one. Absent if unknown. */
  readonly lostBytes?: number;
  /** Datasets that were saved before their servers were resynchronised from `to`. Oldest first, bounded. */
  readonly backups?: readonly DatasetBackup[];
  /** The evidence for the next failover. Absent until the leader has observed this record's primary. */
  readonly replication?: ReplicationEvidence;
  /** The fences that began while `to` was the primary. Oldest first, bounded. */
  readonly fences?: readonly FenceRecord[];
  /** Another tool has managed the roles since, so `to` is no longer the committed primary. */
  readonly isExpired?: true;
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
  /** Absent below feature level 19: leases last `LEASE_MS`, and the primary's agent watches all other nodes. */
  readonly terms?: CommittedTerms;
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
  /** When the replica was last in sync. Null if it is in sync now. */
  readonly behindSinceMs: number | null;
  /** Why automatic failover must not promote it, or null. `syncing`: its first sync is allowed but not complete. */
  readonly exclusion: "syncing" | "lagging" | "disconnected" | "restarted" | null;
  /** While `syncing`: the replication ID of the dataset that the sync may overwrite. */
  readonly releasedId?: string;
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

/** Failures that began at about the same time. It closes once all its clusters have been healthy for a while. */
export type IncidentRecord = {
  /** The index of the entry that opened it, plus a cluster name if that entry opened several. */
  readonly id: string;
  readonly openedAtMs: number;
  /** Each cluster at its worst. The first is the one that opened the incident. */
  readonly clusters: readonly [AffectedCluster, ...AffectedCluster[]];
  /** Since when all its clusters have been healthy. Null while one is not. */
  readonly wellSinceMs: number | null;
  readonly closedAtMs: number | null;
  /** By cluster, the severity (0 to 3) at the last notification. It is lowered when the cluster partly recovers. */
  readonly told: Readonly<Record<string, number>>;
  /** By cluster, the failed nodes that the last message counted and named. Absent in older records. */
  readonly reported?: Readonly<Record<string, { readonly lost: number; readonly addrs: readonly string[] }>>;
  /** Set while it is worse than last notified. `isNobodyLeft`: a cluster has no healthy node or no primary. */
  readonly worse: { readonly sinceMs: number; readonly isNobodyLeft: boolean } | null;
  /** The notifications so far, each with the triggers that it fired. Oldest first. */
  readonly news: readonly {
    readonly phase: IncidentPhase;
    readonly atMs: number;
    readonly triggers: readonly string[];
  }[];
  readonly acknowledged: Acknowledgement | null;
  /** Its start was moved to the failure of other nodes, after the first ones had recovered. */
  readonly isRestarted?: true;
  /** When it was first reported. Never added to an incident reported earlier, which would change its alert labels. */
  readonly firstReportedMs?: number;
};

/** What an operator requests for a rolling restart. */
export type RestartSettings = {
  readonly cluster: string;
  /** The name of an entry in `agent.commands`. */
  readonly command: string;
  readonly parallel: number;
  /** How long a node may take to become healthy, and how long the restart may be blocked. */
  readonly healthTimeoutMs: number;
  /** How long open connections may take to finish. */
  readonly drainTimeoutMs: number;
  readonly reason: string;
};

/** A rolling restart. A cluster has at most one that has not ended. */
export type RestartRecord = RestartSettings & {
  /** The index of the entry that started it. */
  readonly id: string;
  readonly by: string;
  readonly startedAtMs: number;
  readonly endedAtMs: number | null;
  /** Only `running` begins further nodes. A command that has started is followed up in every status. */
  readonly status: "running" | "paused" | "stopped" | "cancelling" | "cancelled" | "completed";
  /** Why it stopped. Empty otherwise. */
  readonly problem: string;
  /** The cluster had Redis replicas at the start. Current roles cannot tell, because a replica may restart as a primary. */
  readonly isReplicated: boolean;
  readonly nodes: readonly RestartNode[];
};

export type RestartNode = {
  readonly addr: string;
  /** The address at the start, if the node has moved since. */
  readonly formerAddr?: string;
  /** The agent that runs the command. Empty if the node had no local agent at the start. */
  readonly agent: string;
  /** An agent declares the node, so it may disappear and return while it restarts. */
  readonly isDeclared: boolean;
  /** The node's `instance` attribute, which identifies it at another address. */
  readonly instance?: string;
  readonly phase: "pending" | "draining" | "restarting" | "recovering" | "done" | "failed" | "skipped";
  /** The timestamp and index of the entry that set the phase. In `restarting`, they identify the command's run. */
  readonly sinceMs: number;
  readonly index: number;
  /** Why the node failed or was skipped, or a remark on its drain. May be empty. */
  readonly note: string;
  /** While in progress: the node's state before the drain, which is the last one that `state` triggers reported. */
  readonly stateBefore?: NodeState;
  /** The override of a spare, which it gets back afterwards. */
  readonly spare?: Overlay;
  /** In `restarting`. Concurrent commands have different slots, because an agent runs one command per slot. */
  readonly run?: { readonly slot: number; readonly attributes: NodeAttributes };
  /** In `recovering` and `failed`. `error` is empty if the command succeeded. */
  readonly outcome?: { readonly error: string; readonly outputTail: string };
};

/** A server that an agent runs so that a cluster has enough nodes. */
export type PoolServerRecord = Omit<PoolOrder, "isReplaced"> & {
  readonly agentId: string;
  readonly phase: "starting" | "serving" | "missing" | "stopping" | "failed";
  /** The server's address. Empty until it responds. */
  readonly addr: string;
  /** Why it failed or is being stopped. Empty if it is healthy, or is stopped only because it is surplus. */
  readonly error: string;
  /** When it entered its phase. */
  readonly sinceMs: number;
};

/** A coordinator, as it describes itself. The log keeps the set of voters separately. */
export type MemberRecord = {
  readonly id: string;
  /** Where the other coordinators reach it, host:port. */
  readonly raftAddress: string;
  /** Where agents and duckctl reach it. Empty until it has reported this. */
  readonly agentAddress: string;
  /** The address of its HTTP listener. Empty if it has none, or has not reported it yet. */
  readonly httpAddress: string;
  /** Where it serves Redis Sentinel clients. Absent if it does not. */
  readonly sentinelAddress?: string;
  readonly version: string;
  /** Equal for coordinators that share a loopback interface. */
  readonly networkIdentity: string;
  /** Generated once per data directory. A coordinator that returns with another ID has lost its Raft votes. */
  readonly diskId: string;
  /** The highest feature level that it supports. Absent in older records, which means 0. */
  readonly featureLevel?: number;
  /** The log index at which it last rejoined, which is part of its Raft ID. Absent if it never has. */
  readonly rejoinIndex?: number;
  readonly sinceMs: number;
  readonly removedAtMs: number | null;
};

/** An access token. Only the hash of its secret is stored, so reading the state grants no access. */
export type AccessTokenRecord = Grant & {
  readonly id: string;
  /** The token's purpose or owner. */
  readonly name: string;
  /** SHA-256, hexadecimal. */
  readonly hash: string;
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  readonly revokedAtMs: number | null;
};

export type AuditRecord = {
  readonly index: number;
  readonly atMs: number;
  /** The caller's identity and address. */
  readonly by: string;
  /** The action, such as "remove node web/10.0.0.1:80". */
  readonly what: string;
  /** The reason that the caller gave, or why the request was rejected. */
  readonly why: string;
  readonly isRefused: boolean;
  /** How often this happened within a minute. */
  readonly count: number;
};

/** An agent's self-signed certificate. */
export type AgentCertificate = {
  /** SHA-256 of the whole certificate, hexadecimal. */
  readonly fingerprint: string;
  readonly endsAtMs: number;
  /** The agent joined with the shared token, which may therefore register its name again. */
  readonly isFromSharedToken?: true;
};

/** The metadata of a join token. The token itself is not stored. */
export type JoinTokenRecord = {
  readonly id: string;
  /** The coordinator that may join with it. Empty in a token for agents. */
  readonly coordinatorId: string;
  /** In a token for agents: the pattern of their names, how many may join, and how many have joined. */
  readonly agents?: { readonly names: string; readonly uses: number; readonly used: number };
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  /** When and how the token was used up or revoked. Null until then. */
  readonly end: { readonly kind: "used" | "revoked"; readonly atMs: number; readonly by: string } | null;
};
