/**
 * The replicated state, and its records of nodes, agents, events and runs. Other subjects have a model.ts in their folder.
 * All field names and string tags are stored in logs and snapshots, so they must not be renamed. Points in time are Unix
 * milliseconds, and `index` is a log index.
 */
import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import type { EventType } from "../../common/events/catalogue.js";
import type { EventContent } from "../../common/events/cloud-event.js";
import type { Transition } from "../../common/model/decision.js";
import type {
  NodeAttributes,
  NodeKey,
  NodeRole,
  NodeSource,
  NodeState,
  NodeSymptom,
  ReadObjection,
  Overlay,
  Rotation,
} from "../../common/model/node.js";
import type { PoolOrder } from "../../common/model/pool.js";
import type { RecipientResult } from "../../common/model/recipient.js";
import type { RequestFailures } from "../../common/model/requests.js";
import type { AccessTokenRecord, AgentCertificate, AuditRecord, JoinTokenRecord } from "./access/model.js";
import type { AvailabilityRecord, DataGap } from "./availability/model.js";
import type { ConfigRecord, FormerConfig } from "./config/model.js";
import type { FailoverRecord, Prediction } from "./failover/model.js";
import type { DeliveryRecord, RolloutRecord } from "./proxies/model.js";
import type { RestartRecord } from "./restarts/model.js";
import type { ConditionRecord, LeaderRecord, MemberRecord } from "./tier/model.js";
import type { CatchUpPlan, IncidentRecord, SentAlert, TriggerEventData } from "./triggers/model.js";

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
  /** The alerts whose resolution has not been sent yet. Key: `sentAlertKey()`. */
  readonly sentAlerts: ReadonlyMap<string, SentAlert>;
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
  /** Its source has replaced it. It serves until new nodes can, but at most until this time. */
  readonly leavesAtMs?: number;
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
  /** Why the Redis server must get no reads. Use `mayServeReads`, which also covers nodes without a role. */
  readonly readObjection?: ReadObjection;
  /** Absent unless the proxies' counters show that the node fails real requests. */
  readonly requestFailures?: RequestFailures;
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

export type EventRecord = EventContent & { readonly term: number; readonly type: EventType };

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
  /** The term in which the latest attempt started. Absent in older records. */
  readonly startTerm?: number;
  /** An attempt that the leader gave up, and whose coordinator has not reported its end since. */
  readonly lostAttempt?: number;
  /** Set for a catch-up run. `after` is the ID of the run that it follows. */
  readonly catchUp?: Omit<CatchUpPlan, "atMs"> & { readonly after: string };
  /** Replaces the trigger's actions: the receiver that got the alert which this run resolves. */
  readonly receiver?: ActionConfig;
  /** Mail recipients that the next attempt skips. Only while the run is pending or started. */
  readonly recipients?: readonly RecipientResult[];
};
