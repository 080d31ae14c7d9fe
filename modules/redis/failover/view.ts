/** The input and output of `plan()`. Times are on the leader's monotonic clock unless a name says otherwise. */
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import type { FencingReport } from "../../../common/model/redis/lease.js";
import type { Clearance } from "../safety/gate.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { ConfirmedWrites } from "../../../common/model/redis/failover.js";
import type {
  FailoverRecord,
  Repair,
  ReplicationEvidence,
} from "../../../coordinator/state/failover/model.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import type { PrimaryRecord } from "../../../coordinator/state/failover/primary.js";

/** Everything that is known about one Redis cluster at one moment. */
export type ClusterView = {
  readonly name: string;
  readonly mode: "auto" | "manual" | "observe" | "off";
  readonly policy: FailoverPolicy;
  readonly hasFailsafe: boolean;
  /** All coordinators know `FailoverRecord.isInterim`. */
  readonly allowsInterim: boolean;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly servers: readonly ServerView[];
  /** The committed primary. Undefined if none has been chosen, or if its node was removed. */
  readonly primary: ServerView | undefined;
  /** The `external_primary`, once another node is the primary. It is then not one of `servers`. */
  readonly retired?: ServerView | undefined;
  readonly record: PrimaryRecord | undefined;
  /** The process that was the primary when the last record expired, or under the cluster's former name. */
  readonly expiredRunId?: string | undefined;
  /** Before the first primary: a server that is no node, but that the nodes had as their primary in another cluster. `isManaged`: it still is a node there. */
  readonly outsider?:
    | { readonly addr: string; readonly cluster: string; readonly isManaged?: boolean }
    | undefined;
  /** The coordinators may have been restored from a backup since `record` was last confirmed. */
  readonly mayBeRestored: boolean;
  /** The node that was the primary before the committed one. */
  readonly formerPrimary: string | null;
  /** The failover or switchover that has begun but not ended. An earlier leader may have begun it. */
  readonly inProgress: FailoverRecord | undefined;
  /** The committed evidence, updated with this leader's observations. Lease terms are valid only in `record`. */
  readonly evidence: ReplicationEvidence | undefined;
  /** The earliest time for the next switchover from a primary that cannot save, Unix milliseconds. */
  readonly cooldownUntilMs: number;
  /** Since when this leader has granted no lease in the cluster. Null if it grants leases. */
  readonly withheldSinceMs: number | null;
  readonly request: OperatorRequest | null;
  /** With `wait_replicas`: the replicas of a working primary that are not nodes. */
  readonly strangers: readonly string[];
};

export type ServerView = {
  readonly addr: string;
  readonly node: NodeRecord;
  /** Null if the server did not respond to the last probe; see `failure`. */
  readonly status: ServerStatus | null;
  readonly failure: ProbeFailure | null;
  /** The IP address at which the server last responded to the leader. */
  readonly ip?: string | undefined;
  /** The server has closed the connection of its last response in an orderly way, which a firewall does not. */
  readonly isClosedByServer?: boolean;
  readonly repair?: Repair | undefined;
  /** Its host has refused a connection since its last response. The host may have lost power after that. */
  readonly wasRefused?: boolean;
  /** Its last response to this leader. */
  readonly lastStatus?: ServerStatus;
  /** Its last response followed seconds in which it responded only now and then, or not at all. */
  readonly isRecovering?: boolean;
  /** Why the last CONFIG REWRITE failed. */
  readonly rewriteError?: string | undefined;
  /** The server is a primary that rejects writes because it cannot persist them. */
  readonly isRejectingWrites: boolean;
  /** With `wait_replicas`: it syncs its AOF before it acknowledges a write. Absent until the process has been asked. */
  readonly syncsEveryWrite?: boolean | undefined;
  /** When the server was last asked for `syncsEveryWrite`. */
  readonly fsyncAskedMs?: number | undefined;
  /** For the primary: the period, up to the last attempt, in which it ran but other hosts could not use it. */
  readonly isolation?:
    | { readonly sinceMs: number; readonly untilMs: number; readonly symptom: string }
    | undefined;
  /** For the primary: it has lost its replicas, and no other coordinator has shown yet that it can be reached. */
  readonly mayBeIsolated?: boolean;
  /** When this leader began to watch the server. */
  readonly watchedMs: number;
  /** When the server last responded to the leader or to any agent; at the earliest, when the leader began to watch it. */
  readonly respondedMs: number;
  /** The same, counting only responses to the leader, and the samples that it follows while it rests. */
  readonly probedMs: number;
  /** When the server was last known to accept writes. Null if this coordinator never saw that. */
  readonly writableMs: number | null;
  /** Since when the leader has seen the server detached, that is, replicating from no other server. */
  readonly detachedSinceMs: number | null;
  /** No agent has queried the server for its failsafe since this time, as far as the server counts queries. */
  readonly queriedMs: number;
  /** Since when the server has been a replica without a link and without a sync. Null otherwise. */
  readonly unlinkedSinceMs: number | null;
  /** The server's offset has grown since this time, so the primary that it replicates from was working then. */
  readonly advancedMs: number;
  /** The process that last responded to the leader. Empty if none has. */
  readonly lastRunId: string;
  /** Null if no agent has ever reported on the server. */
  readonly agent: AgentView | null;
  /** The server has never been part of this cluster's replication, so its data is unrelated. */
  readonly isForeign: boolean;
  /** The ID of the newest aborted failover that may have promoted this server since the committed primary was. */
  readonly abortedId?: number | undefined;
  /** An operator has taken the node out of service, or is draining its host. */
  readonly isOutOfService: boolean;
  readonly attempts: ServerAttempts;
};

/**
 * `refused`: the connection was refused or closed. `silent`: no reply. `busy`, `rejected`: an error reply.
 * `unidentified`, `duplicate`: a process replied that is not this node; see `identity.ts`.
 */
export type ProbeFailure = {
  readonly kind: "refused" | "silent" | "busy" | "rejected" | "unidentified" | "duplicate";
  readonly message: string;
  /** The password, the ACL or the TLS handshake is the cause. For display only. */
  readonly isLogin?: boolean;
};

export type AgentView = FencingReport & {
  readonly agentId?: string;
  readonly zone: string;
  /** Equal to that of a coordinator on its host. */
  readonly networkIdentity?: string | undefined;
  readonly reportedMs: number;
  /** When this coordinator started, if the agent has not reported since. */
  readonly awaitedSinceMs?: number;
  /** When the stream of a working agent was closed. Null if it is open, or only timed out. */
  readonly endedMs: number | null;
  /** That stream was reset. */
  readonly wasReset?: boolean;
  /** The primary's agent is absent, and so is a coordinator on its host. */
  readonly isHostFailing?: boolean;
  /** When the agent last returned from an absence. */
  readonly returnedMs?: number | undefined;
  /** When the agent sent its last report, which is long before `reportedMs` if this coordinator was stalled. */
  readonly sentMs?: number;
  /** The process before `runId`, if the same agent process saw both. The host has then not lost power in between. */
  readonly formerRunId?: string | undefined;
  /** The coordinator that passed the report on, because the agent does not reach the leader. */
  readonly relayedBy?: string | undefined;
  /** When the last lease that any leader can have granted expires. */
  readonly leaseUntilMs: number;
};

/** What this leader has already tried with one server. */
export type ServerAttempts = {
  /** Consecutive failed actions. */
  readonly failures: number;
  readonly retryAtMs: number;
  /** The earliest time for an automatic switchover to it. A failed switchover must not delay a failover. */
  readonly switchoverAtMs: number;
  /** Why the last action failed. Null if it succeeded. */
  readonly problem: FailoverProblem | null;
  /** The `datasetId` that was backed up. */
  readonly savedDataset: string;
  /** The `overwriteId` of the last attach, or of a dataset that a comparison found to need no backup. */
  readonly allowedOverwrite: string;
  readonly isBackingUp: boolean;
  /** The running backup may yet find that the primary holds the same data. */
  readonly isComparing?: boolean;
  /** The last comparison with the target of a failover. `retryAtMs` is Infinity unless it has failed. */
  readonly comparison?: {
    readonly id: string;
    readonly isEqual: boolean;
    readonly failures: number;
    readonly retryAtMs: number;
  };
  readonly authenticatedMs: number;
  /** When the leader last tried to stop a script on the server. */
  readonly scriptStoppedMs?: number;
  /** This leader replaced the server after its exit as the primary, and has not tried to reconfigure it since. */
  readonly isLeftBehind?: boolean;
  /** When this process was last announced to stop, or to go out of service. */
  readonly stopAnnouncedMs?: number | undefined;
  /** How often in a row the server was given the same role under the same primary. */
  readonly roleChanges: {
    readonly primary: string;
    readonly count: number;
    readonly atMs: number;
    /** The last change resumed a fenced primary whose agent does not reach the leader, and may thus fence it again. */
    readonly lacksLease: boolean;
  } | null;
};

export type Promote = {
  readonly kind: "promote";
  readonly addr: string;
  readonly isForced: boolean;
  /** When the leader received the request. The default is `nowMs`. */
  readonly requestedMs?: number;
};

export type SwitchOverFrom = {
  readonly kind: "switchOverFrom";
  readonly addr: string;
  readonly requestedMs: number;
  /** Servers that will stop too, although their agents may not know it yet. */
  readonly alsoStopping?: readonly string[];
};

export type OperatorRequest = Promote | SwitchOverFrom | { readonly kind: "resync"; readonly addr: string };

export type FailoverProblem = {
  readonly message: string;
  readonly hint: string;
  /** Absent for an error, which needs the operator. */
  readonly severity?: "warning";
  /** Shown only while the health checks report no outage of the cluster. */
  readonly isFallback?: true;
};

/** Who makes `addr` the primary, and why. `by` is null for the operator's current request. */
export type PrimaryChoice = {
  readonly addr: string;
  readonly by: string | null;
  readonly reason: string;
  readonly isForStall?: true;
  readonly isInterim?: true;
  readonly hasPriorityZero?: true;
};

/** Why `plan()` takes no action. */
export type WaitReason =
  /** The servers are as the configuration or the request wants them. */
  | "settled"
  /** The failover mode or an operator's override leaves the server alone. */
  | "notManaged"
  /** `problems` says what is missing. */
  | "blocked"
  | "backingOff"
  | "loading"
  | "backingUp"
  | "awaitingAgent"
  | "primaryMayRespond";

export type FailoverAction =
  /** There is nothing to do until something changes, or until `untilMs`. */
  | {
      readonly kind: "wait";
      readonly reason: WaitReason;
      readonly problems: readonly FailoverProblem[];
      readonly untilMs?: number;
    }
  /** A relevant server has not responded yet. A failover in progress continues. */
  | { readonly kind: "probeAgain" }
  | { readonly kind: "refuse"; readonly problem: FailoverProblem }
  /** `fence` stops writes on a server with role:master. `detach` stops a replica's replication. */
  | { readonly kind: "fence"; readonly addr: string }
  | { readonly kind: "detach"; readonly addr: string }
  /** Has no effect on a script that has written. */
  | { readonly kind: "stopScript"; readonly addr: string }
  /** Withholds leases, so that `next` can be promoted by `untilMs`. The agents of `revoke` fence now. */
  | {
      readonly kind: "expireLeases";
      readonly next: string;
      readonly reason: string;
      readonly revoke: readonly string[];
      readonly detach: readonly string[];
      readonly untilMs: number;
    }
  /** The servers in `attach` are pointed at the chosen server now. If that fails, the repairs after the promotion do it. */
  | { readonly kind: "begin"; readonly choice: PrimaryChoice; readonly attach: readonly string[] }
  /** Without a clearance the server is only recorded as the primary. */
  | {
      readonly kind: "promote";
      readonly addr: string;
      readonly clearance: Clearance | null;
      readonly lostBytes: number;
      readonly confirmedWrites?: ConfirmedWrites | undefined;
    }
  | { readonly kind: "abort"; readonly note: string }
  | {
      readonly kind: "switchover";
      readonly from: string;
      readonly choice: PrimaryChoice;
      readonly clearance: Clearance;
    }
  | { readonly kind: "backUp"; readonly addr: string }
  | { readonly kind: "compare"; readonly addr: string; readonly target: string }
  | { readonly kind: "attach"; readonly addrs: readonly string[]; readonly isConfirmed: boolean }
  | { readonly kind: "authenticate"; readonly addrs: readonly string[] };

/** A server that responded. */
export type LiveServer = ServerView & { readonly status: ServerStatus };

export function isLive(server: ServerView | undefined): server is LiveServer {
  return server !== undefined && server.status !== null;
}

/** The server is a primary that has never joined the cluster's replication, so its data is unrelated. */
export function isForeignPrimary({ isForeign, status }: ServerView): boolean {
  return isForeign && status?.role === "primary";
}

export function serverAt({ servers }: Pick<ClusterView, "servers">, addr: string): ServerView | undefined {
  return servers.find((server) => server.addr === addr);
}

/** Like `serverAt`, but also finds a retired external primary, whose clients still have to be stopped. */
export function anyServerAt(view: ClusterView, addr: string): ServerView | undefined {
  return view.retired?.addr === addr ? view.retired : serverAt(view, addr);
}

export type FailoverWait = Extract<FailoverAction, { kind: "wait" }>;

export function wait(
  reason: WaitReason,
  problem: FailoverProblem | null = null,
  untilMs?: number,
): FailoverWait {
  const problems = problem === null ? [] : [problem];
  return { kind: "wait", reason, problems, ...(untilMs === undefined ? {} : { untilMs }) };
}
