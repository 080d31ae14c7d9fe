import type { DiscoveryUsage } from "../../common/model/discovery/discovery-usage.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type { ApplyOutcome, Bundle } from "../../agent/appliers/applier.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import type { ProxyHealth } from "../../common/model/delivery.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { Certificate } from "../../common/tls/certificate.js";
import type { RunEnd, RunOrder } from "../../common/triggers/order.js";
import type { AgentDescription } from "../state/model.js";
import type { ObserverCandidate } from "./observers.js";

/** Facts about an agent that modules set and the core reads. Other reports stay in their module. */
export type AgentFacts = {
  /** The servers that the agent can fence, for its stored record. Null or absent until it has reported them. */
  guards?: readonly NodeKey[] | null;
  /** Their run IDs. A fencing agent keeps its fast heartbeat, and a duplicate of it must leave these servers alone. */
  guardedRunIds?: readonly string[];
  /** A drain waits for these clients. Undefined for an older agent, and before the first heartbeat. */
  discoveryUsage?: DiscoveryUsage | undefined;
  servesConsul?: boolean;
  servesSentinel?: boolean;
};

/** This coordinator's current view of an agent. The committed record is in the replicated state. */
export type AgentSession = AgentDescription &
  Readonly<Omit<AgentFacts, "guardedRunIds">> & {
    /** Identifies the agent's process. A WeakMap with this key keeps a report until the agent restarts or is forgotten. */
    readonly process: object;
    /** Equal for processes that share a loopback interface. */
    readonly networkIdentity: string;
    /** How long an update of each proxy may take. Key: balancer. Milliseconds. */
    readonly updateTimeouts?: ReadonlyMap<string, number> | undefined;
    /** The addresses of the agent's host as it reports them, unverified: they give it no rights over any node. */
    readonly addresses?: readonly string[];
    readonly formerAddresses?: readonly string[];
    readonly isConnected: boolean;
    /** Why the stream ended, for display. Empty while the agent is connected. */
    readonly lostCause: string;
    /** The stream timed out instead of closing, so the agent may be partitioned but still running. */
    readonly hasGoneSilent?: boolean;
    /** The stream was reset: by a firewall, or because the agent was killed with unread data. */
    readonly wasReset?: boolean;
    /** The time of the agent's last message of any kind, on this coordinator's monotonic clock. */
    readonly lastHeartbeatMs: number;
    /** Whether the agent is overloaded and has extended its check timeouts. */
    readonly selfDoubt: ObserverOverload;
    /** The problem that the agent reports with its configuration file, if any. */
    readonly fileTrouble?: FileTrouble | null;
    /** The certificate of the agent's connection. Absent without TLS. */
    readonly certificate?: Pick<Certificate, "notBeforeMs" | "notAfterMs">;
    /** Whether the agent connected over TLS. `clusters`: those that its certificate covers, absent if all. */
    readonly isCertified?: boolean;
    readonly clusters?: readonly string[];
    readonly proxies: readonly string[];
    /** Names of the commands that triggers may run on the agent's host. */
    readonly commands?: readonly string[];
    /** The health of the agent's proxies, as last reported. Key: balancer. */
    readonly proxyHealth?: ReadonlyMap<string, ProxyHealth>;
    /** Names of the commands with which the agent may start pool servers. */
    readonly serverCommands?: readonly string[];
  };

/** The clusters that an agent's certificate covers. Absent if it covers all. */
export type AgentAccess = { readonly clusters?: readonly string[] };

export function mayAccessCluster({ clusters }: AgentAccess, cluster: string): boolean {
  return clusters === undefined || clusters.includes(cluster);
}

export type FleetListener = {
  /** `takenAtMs` is on this coordinator's monotonic clock: the time of arrival minus the report's age. */
  readonly onReports?: (agentId: string, reports: readonly ObservationReport[]) => void;
  readonly onHeartbeat?: (agentId: string, overload: ObserverOverload) => void;
  /** Called when an agent connects, and again if it reconnects with a changed description. */
  readonly onFound?: (session: AgentSession) => void;
  readonly onLost?: (session: AgentSession, cause: string) => void;
  readonly onApplied?: (agentId: string, outcome: ApplyOutcome) => void;
  /** Called for each new stream, even one that replaces another. Messages in flight on the old stream may be lost. */
  readonly onStream?: (agentId: string) => void;
  readonly onRunEnded?: (agentId: string, end: RunEnd) => void;
};

/** The agents connected to this coordinator. */
export interface Fleet {
  sessions(): readonly AgentSession[];
  /** The node's local agent, connected or not. Null if it has none, so the coordinators check it. */
  localAgentOf(node: NodeRef): string | null;
  /** Whether this coordinator can use the node's address. False for a loopback or unix address of another host. */
  canReach(node: NodeRef): boolean;
  /** Connected agents that could check the node remotely. A large fleet yields only a few dozen. */
  remoteObserversOf(node: NodeRef): readonly ObserverCandidate[];
  /** Asks an agent to check a node immediately. Does nothing if the agent is not connected. */
  probe(agentId: string, node: ScheduledNode, durationMs: number): void;
  /** Sends an agent rendered proxy files. False if it is not connected. The outcome arrives at `onApplied`. */
  apply(agentId: string, bundle: Bundle): boolean;
  /** Sends an agent a trigger run. False if it is not connected. The result arrives at `onRunEnded`. */
  run(agentId: string, order: RunOrder): boolean;
  listen(listener: FleetListener): () => void;
}

/** Limits for the agent streams. Change them for fleets beyond a few thousand agents, and in tests. */
export type FleetTuning = {
  /** The interval of heartbeats, and so of their acknowledgements, in a small fleet. */
  readonly heartbeatMinMs: number;
  /** The interval is this value times the number of agents, which bounds the total heartbeat rate. */
  readonly heartbeatPerAgentMs: number;
  readonly heartbeatMaxMs: number;
  /** Number of heartbeat intervals without a message after which an agent is lost. */
  readonly heartbeatsMissed: number;
  readonly helloTimeoutMs: number;
  /** Number of observations that triggers an acknowledgement before the next heartbeat. */
  readonly acknowledgeEvery: number;
  /** Streams admitted per second after the burst. Each costs a full assignment and a full report. */
  readonly admitPerSecond: number;
  readonly admitBurst: number;
  /** An agent that would wait longer for admission is refused. */
  readonly admitWaitMaxMs: number;
  /** An agent that is lost for this long is dropped from memory. The replicated state keeps its record. */
  readonly forgetAfterMs: number;
};

export const FLEET_TUNING: FleetTuning = {
  heartbeatMinMs: 1_000,
  heartbeatPerAgentMs: 5,
  heartbeatMaxMs: 10_000,
  heartbeatsMissed: 3,
  helloTimeoutMs: 5_000,
  acknowledgeEvery: 1_024,
  admitPerSecond: 500,
  admitBurst: 100,
  admitWaitMaxMs: 10_000,
  forgetAfterMs: 3_600_000,
};

/** The pause between scans of this many nodes or agents, which keeps their CPU share small and constant. */
export function scanPauseMs(records: number): number {
  return Math.floor(records / 20);
}

/** How long this many agents may need to reconnect after a coordinator starts: one minute for 10,000. */
export function reconnectTimeMs(agents: number): number {
  return 6 * Math.max(0, agents - FLEET_TUNING.admitBurst);
}
