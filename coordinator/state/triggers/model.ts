/** The stored records of trigger runs and incidents. The rules in ../model.ts apply. */
import type { FailoverReport } from "../../../common/model/failover.js";
import type { FenceReport } from "../../../common/model/fence.js";
import type {
  Acknowledgement,
  AffectedCluster,
  IncidentPhase,
  IncidentReport,
} from "../../../common/model/incident.js";
import type { LostAgentsReport } from "../../../common/model/lost-agents.js";
import type { CertificateReport } from "../../../common/model/node-certificate.js";
import type { NodeRef, NodeState } from "../../../common/model/node.js";
import type { RecipientResult } from "../../../common/model/recipient.js";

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
