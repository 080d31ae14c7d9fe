/** The stored records of trigger events and incidents. The rules in ../model.ts apply. */
import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { FailoverReport } from "../../../common/model/redis/failover.js";
import type { FenceReport } from "../../../common/model/redis/fence.js";
import type {
  Acknowledgement,
  AffectedCluster,
  IncidentPhase,
  IncidentReport,
} from "../../../common/model/incident.js";
import type { LostAgentsReport } from "../../../common/model/lost-agents.js";
import type { CertificateReport } from "../../../common/model/node-certificate.js";
import type { NodeRef, NodeState } from "../../../common/model/node.js";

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
  /** For `state`, the waiting event that a throttle replaced with it. A catch-up run delivers that one. */
  readonly replaced?: Pick<TriggerEventData, "type" | "node" | "failover">;
  /** Resolves the PagerDuty alert that this run sent for the event at this time. */
  readonly page?: { readonly run: string; readonly atMs: number };
};

/** When a catch-up run may start, and how the runs before it ended. */
export type CatchUpPlan = {
  readonly atMs: number;
  /** How many runs in a row have failed. */
  readonly failures: number;
  /** How many of them may have executed a command. */
  readonly interruptions: number;
};

/** An alert that a receiver may have got, with all that its resolution needs if the configuration changes. */
export type SentAlert = {
  readonly trigger: string;
  readonly receiver: ActionConfig;
  /** The event of the latest message, without its address lists. */
  readonly event: TriggerEventData;
  /** For lost agents. The event names only the first few. */
  readonly agentIds?: readonly string[];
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
