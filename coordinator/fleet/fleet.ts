import type { FileTrouble } from "../../common/config/file-trouble.js";
import type { ApplyOutcome, Bundle } from "../../appliers/applier.js";
import type { ScheduledNode, ObserverOverload } from "../../checks/schedule.js";
import type { GuardedNode, LeaseResponse } from "../../common/model/lease.js";
import type { ProxyHealth } from "../../common/model/delivery.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { Certificate } from "../../common/tls/certificate.js";
import type { RunEnd, RunOrder } from "../../triggers/order.js";
import type { PoolWord } from "../../common/model/pool.js";
import type { ObserverCandidate } from "./observers.js";

/** An agent as this coordinator sees it now; what is committed of it stands in the replicated state. */
export type AgentSession = {
  readonly id: string;
  readonly bootId: string;
  readonly zone: string;
  readonly host: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly version: string;
  /** Equal for programs to which a loopback address means the same. */
  readonly networkIdentity: string;
  /** How long an update of each proxy may take. Key: balancer. Milliseconds. */
  readonly updateTimeouts?: ReadonlyMap<string, number> | undefined;
  /** As the agent reports them, unverified: for display only. */
  readonly addresses?: readonly string[];
  readonly formerAddresses?: readonly string[];
  readonly isConnected: boolean;
  /** The word for people why the stream ended; empty while it is there. */
  readonly lostCause: string;
  /** It may still be there, and cut off: its stream did not end, but fell silent. Left out: no. */
  readonly hasGoneSilent?: boolean;
  /** Monotonic milliseconds of this coordinator. */
  readonly lastHeartbeatMs: number;
  readonly selfDoubt: ObserverOverload;
  /** What it says to be wrong with its configuration file; null or left out: nothing. */
  readonly fileTrouble?: FileTrouble | null;
  /** That it is connected with; left out: it shows none. */
  readonly certificate?: Pick<Certificate, "notBeforeMs" | "notAfterMs">;
  /** As in `Declarer`. */
  readonly isCertified?: boolean;
  readonly clusters?: readonly string[];
  readonly proxies: readonly string[];
  /** Names of what triggers may run on its host; left out: nothing. */
  readonly commands?: readonly string[];
  /** What it last told of them; left out: nothing. Key: balancer. */
  readonly proxyHealth?: ReadonlyMap<string, ProxyHealth>;
  /** Redis servers that it keeps from taking writes unless they may. Null or left out: it has not told yet. */
  readonly guards?: readonly NodeKey[] | null;
  /** Names of commands that it may start servers with; left out: none. */
  readonly serverCommands?: readonly string[];
  /** What it says of the servers that it runs for pools; left out: nothing yet. Key: id. */
  readonly poolServers?: ReadonlyMap<string, PoolWord>;
};

export type FleetListener = {
  /** Reports with `takenAtMs` already moved to this coordinator's monotonic clock (receipt minus age). */
  readonly onReports?: (agentId: string, reports: readonly ObservationReport[]) => void;
  readonly onHeartbeat?: (agentId: string, selfDoubt: ObserverOverload) => void;
  readonly onFound?: (session: AgentSession) => void;
  readonly onLost?: (session: AgentSession, cause: string) => void;
  readonly onApplied?: (agentId: string, outcome: ApplyOutcome) => void;
  /** For nodes that it stands beside. */
  readonly onLeaseRequest?: (agentId: string, askedAtMs: number, nodes: readonly GuardedNode[]) => void;
  /** Each new stream, also one that takes over from another: what was under way on that may be lost. */
  readonly onStream?: (agentId: string) => void;
  readonly onRunEnded?: (agentId: string, end: RunEnd) => void;
};

/** The agents connected to this coordinator. */
export interface Fleet {
  sessions(): readonly AgentSession[];
  /** The agent that stands beside a node, connected or not; null: nobody does, coordinators probe it. */
  agentBeside(node: NodeRef): string | null;
  /**
   * Whether a node's address means the same for this coordinator as for who gave it: a loopback or unix address
   * that was declared on another host does not.
   */
  canReach(node: NodeRef): boolean;
  /** Connected agents that could look at a node from another place than beside it; of thousands, some dozens. */
  observersElsewhere(node: NodeRef): readonly ObserverCandidate[];
  /** Asks an agent to look at a node at once. Does nothing when it is not connected. */
  probe(agentId: string, node: ScheduledNode, durationMs: number): void;
  /** Hands a bundle to an agent; false when it is not connected. Its outcome arrives at `onApplied`. */
  apply(agentId: string, bundle: Bundle): boolean;
  /** Tells an agent which of its Redis servers may take writes. Does nothing when it is not connected. */
  lease(agentId: string, lease: LeaseResponse): void;
  /** Has an agent run something for a trigger; false when it is not connected. Its end arrives at `onRunEnded`. */
  run(agentId: string, order: RunOrder): boolean;
  listen(listener: FleetListener): () => void;
}

/** What bounds the agent streams of one coordinator. Change it for fleets beyond some thousand agents, and in tests. */
export type FleetTuning = {
  /** Heartbeats of a small fleet are this far apart, milliseconds; and receipts, at the least. */
  readonly heartbeatMinMs: number;
  /** Each agent makes the interval of all this much longer, milliseconds, so that the sum stays bounded. */
  readonly heartbeatPerAgentMs: number;
  readonly heartbeatMaxMs: number;
  /** Heartbeats without a word from an agent before it counts as lost. */
  readonly heartbeatsMissed: number;
  /** How long a new stream may stay silent, milliseconds. */
  readonly helloTimeoutMs: number;
  /** Observations after which a receipt is sent before its time. */
  readonly acknowledgeEvery: number;
  /** Streams let in per second after the burst: each is told its work, and tells all that it knows. */
  readonly admitPerSecond: number;
  readonly admitBurst: number;
  /** An agent that would have to wait longer for its turn is sent away, milliseconds. */
  readonly admitWaitMaxMs: number;
  /** An agent that stays lost this long is forgotten here, milliseconds; the replicated state keeps its record. */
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

/**
 * How long work that looks at so many nodes or agents rests before it is done again, milliseconds: it takes the same small
 * share of the time, however large the fleet is and however much happens in it.
 */
export function restMs(records: number): number {
  return Math.floor(records / 20);
}

/** How long so many agents may need to come to a coordinator that has started, milliseconds: a minute for 10,000. */
export function arrivalMs(agents: number): number {
  return 6 * Math.max(0, agents - FLEET_TUNING.admitBurst);
}
