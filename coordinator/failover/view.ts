/** The input and output of `plan()`. Times are on the leader's monotonic clock unless a name says otherwise. */
import type { FailoverPolicy } from "../../common/config/model.js";
import type { FencingReport } from "../../common/model/lease.js";
import type { ServerStatus } from "../../redis/status.js";
import type { FailoverRecord, NodeRecord, ReplicationEvidence } from "../state/model.js";
import type { PrimaryRecord } from "../state/primary.js";

/** Everything that is known about one Redis cluster at one moment. */
export type ClusterView = {
  readonly name: string;
  readonly mode: "auto" | "manual" | "off";
  readonly policy: FailoverPolicy;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly servers: readonly ServerView[];
  /** The committed primary. Undefined: none has been chosen, or its node was removed. */
  readonly primary: ServerView | undefined;
  readonly record: PrimaryRecord | undefined;
  /** The coordinators may have been restored from a backup since `record` was last confirmed. */
  readonly mayBeRestored: boolean;
  /** The node that was the primary before the committed one. */
  readonly formerPrimary: string | null;
  /** A change that is committed as begun, perhaps by an earlier leader. */
  readonly underWay: FailoverRecord | undefined;
  /** The committed evidence, updated with this leader's observations. */
  readonly evidence: ReplicationEvidence | undefined;
  /** The earliest time for the next automatic failover, Unix milliseconds. */
  readonly cooldownUntilMs: number;
  /** Since when this leader has granted no lease in the cluster. Null: it grants them. */
  readonly withheldSinceMs: number | null;
  readonly request: Request | null;
};

export type ServerView = {
  readonly addr: string;
  readonly node: NodeRecord;
  /** Null: the server did not respond to the last probe, and `failure` says how. */
  readonly status: ServerStatus | null;
  readonly failure: ProbeFailure | null;
  /** The server is a primary that rejects writes because it cannot persist them. */
  readonly isRejectingWrites: boolean;
  /** When the server last responded to the leader or its agent; at the earliest, when the leader began to watch it. */
  readonly respondedMs: number;
  /** The same, counting only responses to the leader. */
  readonly probedMs: number;
  /** When the server was last known to accept writes. Null: this coordinator has not seen that. */
  readonly writableMs: number | null;
  /** Since when the leader has seen it replicate from no other server. */
  readonly detachedSinceMs: number | null;
  /** Null: no agent has ever reported on it. */
  readonly agent: AgentView | null;
  /** When the leader noticed that the agent's lease requests had stopped arriving. Null: they arrive, or none are due. */
  readonly agentMissedMs: number | null;
  /** It has never been part of this cluster's replication, so its data belongs to something else. */
  readonly isStranger: boolean;
  /** A promotion of it was begun after the committed primary took over, so it may have accepted writes. */
  readonly wasCandidate: boolean;
  /** The leader found this process running as a primary, and it had been doing so for seconds. */
  readonly wasFoundWritable: boolean;
  /** An operator is taking it out of service. */
  readonly isLeaving: boolean;
  readonly attempts: Attempts;
};

export type ProbeFailure = {
  readonly kind: "refused" | "silent" | "busy" | "rejected";
  readonly message: string;
};

export type AgentView = FencingReport & {
  readonly zone: string;
  readonly heardMs: number;
  /** When the last lease that any leader can have granted expires. */
  readonly leaseUntilMs: number;
};

/** What this leader has already tried with one server. */
export type Attempts = {
  /** Consecutive failed actions. */
  readonly failures: number;
  readonly retryAtMs: number;
  /** The earliest time for an automatic switchover to it. A failed switchover must not delay a failover. */
  readonly switchoverAtMs: number;
  /** Why the last action failed. Null: it did not. */
  readonly problem: Problem | null;
  /** The `datasetId` that was backed up. */
  readonly savedDataset: string;
  /** The `overwriteId` of the last attach. */
  readonly allowedOverwrite: string;
  readonly isBackingUp: boolean;
  readonly authenticatedMs: number;
};

/** What an operator asked for. */
export type Request =
  | { readonly kind: "promote"; readonly addr: string; readonly isForced: boolean }
  | { readonly kind: "switchOverFrom"; readonly addr: string }
  | { readonly kind: "resync"; readonly addr: string };

export type Problem = { readonly message: string; readonly hint: string };

/** Who makes `addr` the primary, and why. `by` is null for the operator's current request. */
export type Choice = { readonly addr: string; readonly by: string | null; readonly reason: string };

export type Action =
  /** There is nothing to do until something changes, or until `untilMs`. */
  | { readonly kind: "wait"; readonly problems: readonly Problem[]; readonly untilMs?: number }
  /** A server that matters has not responded yet. Whatever is under way continues. */
  | { readonly kind: "probeAgain" }
  | { readonly kind: "refuse"; readonly problem: Problem }
  /** Stops a server that has no right to be a primary. */
  | { readonly kind: "fence"; readonly addr: string }
  | { readonly kind: "detach"; readonly addr: string }
  /** Grants no lease, so that `next` can be promoted by `untilMs`. The agents of `revoke` are told to fence now. */
  | {
      readonly kind: "expireLeases";
      readonly next: string;
      readonly revoke: readonly string[];
      readonly detach: string | null;
      readonly untilMs: number;
    }
  | { readonly kind: "begin"; readonly choice: Choice }
  | { readonly kind: "promote"; readonly addr: string; readonly lostBytes: number }
  | { readonly kind: "abort"; readonly note: string }
  | { readonly kind: "switchover"; readonly from: string; readonly choice: Choice }
  | { readonly kind: "backUp"; readonly addr: string }
  | { readonly kind: "attach"; readonly addr: string; readonly isConfirmed: boolean }
  | { readonly kind: "authenticate"; readonly addr: string };

/** A server that responded. */
export type LiveServer = ServerView & { readonly status: ServerStatus };

export function isLive(server: ServerView | undefined): server is LiveServer {
  return server !== undefined && server.status !== null;
}

export function serverAt({ servers }: Pick<ClusterView, "servers">, addr: string): ServerView | undefined {
  return servers.find((server) => server.addr === addr);
}

export function wait(...problems: readonly Problem[]): Action {
  return { kind: "wait", problems };
}
